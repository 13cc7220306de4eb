package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// agentPrefix begins the keys of an agent's apps. etcd cannot filter by a field, so this is its best layout.
func agentPrefix(agent string) string { return "apps/" + agent + "/" }

// ServeAgents does nothing, because a member always serves its client address, and does not limit watches.
func (e *etcd) ServeAgents(string, int) error { return nil }

func (e *etcd) PutApp(ctx context.Context, app App) error {
	text, err := json.Marshal(app)
	if err != nil {
		return err
	}
	return e.Write(ctx, agentPrefix(app.Agent)+app.Name, string(text))
}

func (e *etcd) Apps(ctx context.Context) ([]App, error) {
	apps, _, err := e.listApps(ctx, "apps/")
	return apps, err
}

func (e etcdClient) listApps(ctx context.Context, prefix string, options ...clientv3.OpOption) (apps []App, revision int64, err error) {
	list, err := e.client.Get(ctx, prefix, append(options, clientv3.WithPrefix())...)
	if err != nil {
		return nil, 0, err
	}
	apps = make([]App, len(list.Kvs))
	for i, item := range list.Kvs {
		if err := json.Unmarshal(item.Value, &apps[i]); err != nil {
			return nil, 0, fmt.Errorf("app %s: %w", item.Key, err)
		}
	}
	return apps, list.Header.Revision, nil
}

func dialEtcd(addresses []string) (Remote, error) {
	// Without etcd's service config, gRPC connects only to the first member that responds. With it,
	// each agent would take memory on all three.
	options := []grpc.DialOption{grpc.WithDisableServiceConfig(), grpc.WithChainStreamInterceptor(reportPeer)}
	c, err := clientv3.New(clientv3.Config{Endpoints: addresses, DialOptions: options, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	return etcdClient{c}, nil
}

// agentKey is the context key of a watch's Agent.
type agentKey struct{}

// reportPeer calls Agent.Connected for each stream of a watch.
func reportPeer(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	if agent, ok := ctx.Value(agentKey{}).(Agent); ok && err == nil {
		if member, ok := peer.FromContext(stream.Context()); ok {
			agent.Connected(member.Addr.String())
		}
	}
	return stream, err
}

func (e etcdClient) Follow(ctx context.Context, name string, agent Agent) error {
	first, revision, err := e.listApps(ctx, agentPrefix(name), clientv3.WithSerializable())
	if err != nil {
		return err
	}
	ctx = context.WithValue(ctx, agentKey{}, agent)
	changes := e.client.Watch(ctx, agentPrefix(name), clientv3.WithPrefix(), clientv3.WithRev(revision+1)) // returns once it is created
	agent.Receive(first, true)
	for response := range changes {
		if err := response.Err(); err != nil {
			return err
		}
		apps := make([]App, len(response.Events))
		for i, event := range response.Events {
			if err := json.Unmarshal(event.Kv.Value, &apps[i]); err != nil {
				return fmt.Errorf("app %s: %w", event.Kv.Key, err)
			}
		}
		agent.Receive(apps, false)
	}
	return errors.New("the watch has ended")
}

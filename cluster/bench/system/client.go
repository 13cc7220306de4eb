package system

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
)

// Server is a [Member] with a network API.
type Server interface {
	// Connect returns the system's own Go client for this member alone, with default settings, and
	// without TLS or authentication. The caller must close it.
	Connect() (Client, error)
}

// Client calls a member over TCP. It is safe for concurrent use.
type Client interface {
	// Write is like that of a Member.
	Write(ctx context.Context, key, value string) error
	// Read is like that of a Member, but may fail for a missing key.
	Read(ctx context.Context, key string) (string, error)
	// Close releases the client's resources.
	Close() error
}

// gstateClient calls members over HTTP. That of Connect also owns the server, because a member has none of its own.
type gstateClient struct {
	client  *client.Client
	server  *http.Server
	serving sync.WaitGroup
}

func (g gstate) Connect() (Client, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c := &gstateClient{server: &http.Server{Handler: web.Handler(g.node, web.Config{Authorize: policy.Everyone, Batches: true})}}
	if c.client, err = client.New(client.Config{Addresses: []string{listener.Addr().String()}}); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	c.serving.Go(func() { c.server.Serve(listener) }) // the client sees any failure
	return c, nil
}

func (c *gstateClient) Write(ctx context.Context, key, value string) error {
	_, err := c.client.Put(ctx, keyPath(key), value)
	return err
}

func (c *gstateClient) Read(ctx context.Context, key string) (value string, err error) {
	item, err := c.client.Get(ctx, keyPath(key), client.Linearizable())
	if err == nil {
		err = json.Unmarshal(item.Value, &value)
	}
	return value, err
}

func (c *gstateClient) Close() error {
	defer c.serving.Wait()
	c.client.Close()
	if c.server == nil {
		return nil
	}
	return c.server.Close()
}

func (e *etcd) Connect() (Client, error) {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{e.server.Clients[0].Addr().String()}})
	if err != nil {
		return nil, err
	}
	return etcdClient{c}, nil
}

// etcdClient calls etcd over gRPC, or directly if it is part of an embedded member.
type etcdClient struct{ client *clientv3.Client }

func (e etcdClient) Write(ctx context.Context, key, value string) error {
	_, err := e.client.Put(ctx, key, value)
	return err
}

func (e etcdClient) Read(ctx context.Context, key string) (string, error) {
	return firstValue(e.client.Get(ctx, key))
}

func (e etcdClient) Close() error { return e.client.Close() }

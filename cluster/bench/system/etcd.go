package system

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"
)

// etcd is an embedded etcd server with an in-process client, which uses no network.
type etcd struct {
	server *embed.Etcd
	etcdClient
}

func openEtcd(n Node) (Member, error) {
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir, cfg.LogLevel = id(n.Number), n.Dir, "panic"
	peer, client := httpURLs(n.Addresses[n.Number]), httpURLs(n.Clients[n.Number])
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = httpURLs(n.listenAddress()), peer
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = client, client
	var members []string
	for i, address := range n.Addresses {
		members = append(members, fmt.Sprintf("%s=http://%s", id(i), address))
	}
	cfg.InitialCluster = strings.Join(members, ",")
	// A long run would exceed the default quota of 2 GB.
	cfg.QuotaBackendBytes = 8 << 30
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		return nil, err
	}
	return &etcd{server: server, etcdClient: etcdClient{v3client.New(server.Server)}}, nil
}

func httpURLs(address string) []url.URL { return []url.URL{{Scheme: "http", Host: address}} }

func (e *etcd) Local(ctx context.Context, key string) (string, error) {
	return firstValue(e.client.Get(ctx, key, clientv3.WithSerializable()))
}

func firstValue(got *clientv3.GetResponse, err error) (string, error) {
	if err != nil || len(got.Kvs) == 0 {
		return "", err
	}
	return string(got.Kvs[0].Value), nil
}

func (e *etcd) Watch(ctx context.Context, key string, ready func(), onValue func(string)) error {
	for response := range e.client.Watch(ctx, key, clientv3.WithCreatedNotify()) {
		if response.Created {
			ready()
		}
		if err := response.Err(); err != nil && ctx.Err() == nil {
			return err
		}
		for _, event := range response.Events {
			onValue(string(event.Kv.Value))
		}
	}
	return nil
}

func (e *etcd) Leads() bool { return e.server.Server.Leader() == e.server.Server.MemberID() }

func (e *etcd) Term() uint64 { return e.server.Server.Term() }

func (e *etcd) Close() error {
	err := e.client.Close()
	e.server.Close()
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

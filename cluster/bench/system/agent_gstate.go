package system

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"strings"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/serve/httpserver"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

// ServeAgents uses the HTTP server of gstate run. Like that command, it adds no index.
func (g gstate) ServeAgents(address string, agents int) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server, limit := httpserver.NewAPI(max(2*agents, shares.MaxConnections), hclog.NewNullLogger())
	server.Handler = limit(web.Handler(g.node, web.Config{Authorize: policy.Everyone, Batches: true, MaxWatches: agents}))
	go server.Serve(httpserver.LimitHeaders(listener)) // the agents see any failure
	return nil
}

func (g gstate) PutApp(ctx context.Context, app App) error {
	_, err := cluster.NewMap[App](g.node, tree.Path{"apps"}).Put(ctx, app.Name, app)
	return err
}

func (g gstate) Apps(ctx context.Context) (apps []App, err error) {
	t, err := g.node.Read(ctx)
	if err != nil {
		return nil, err
	}
	item, _ := t.Get(tree.Path{"apps"})
	var byName map[string]App
	err = json.Unmarshal([]byte(item.Value().String()), &byName)
	for _, app := range byName {
		apps = append(apps, app)
	}
	return apps, err
}

func dialGstate(addresses []string) (Remote, error) {
	c, err := client.New(client.Config{Addresses: addresses, Timeout: web.MaxTimeout}) // etcd's client has no timeout
	if err != nil {
		return nil, err
	}
	return &gstateClient{client: c}, nil
}

func (c *gstateClient) Follow(ctx context.Context, name string, agent Agent) error {
	query, err := tree.ParseQueryText(fmt.Sprintf("apps[agent = %q keyed] $value", name))
	if err != nil {
		return err
	}
	connected := client.OnConnect(func(url string) {
		if address, open := strings.CutPrefix(url, "http://"); open {
			agent.Connected(address)
		}
	})
	first := true
	for event, err := range c.client.WatchQuery(ctx, query, client.OnlyChildren(), client.EveryChange(), connected) {
		if err != nil {
			return err
		}
		apps := make([]App, len(event.Children))
		for i, child := range event.Children {
			if err := json.Unmarshal(child.Value, &apps[i]); err != nil {
				return fmt.Errorf("app %s: %w", child.Key, err)
			}
		}
		agent.Receive(apps, first || event.Reset)
		first = false
	}
	return nil
}

// Command controlplane places the apps of several tenants on agents, and publishes a host name for each app.
//
//	go run ./cmd/node/examples/controlplane
//
// starts three instances. Create a tenant and an app, which then waits for an agent:
//
//	curl -X PUT http://127.0.0.1:8001/tenants/acme
//	curl -X PUT -d '{"image":"shop:1","host":"shop.example"}' http://127.0.0.1:8001/tenants/acme/apps/shop
//	curl http://127.0.0.1:8002/apps
//
// Register an agent. It vanishes unless it repeats this request within 30 s, and its apps then move:
//
//	curl -X PUT http://127.0.0.1:8002/agents/west
//	curl 'http://127.0.0.1:8003/apps?agent=west'
//
// An agent follows its own apps in a feed. Its token is its name:
//
//	curl -N -H 'Authorization: Bearer west' 'http://127.0.0.1:8003/v1/watch?only-children=true'
//
// A change needs the app's current ETag, which the first of these requests prints:
//
//	curl -i http://127.0.0.1:8003/tenants/acme/apps/shop
//	curl -X PUT -H 'If-Match: "ETAG"' -d '{"image":"shop:2","host":"shop.example"}' http://127.0.0.1:8003/tenants/acme/apps/shop
//
// A deleted app stays until the controller has withdrawn its host name:
//
//	curl -X DELETE http://127.0.0.1:8001/tenants/acme/apps/shop
//
// To be able to kill one instance, start each in its own terminal:
//
//	go run ./cmd/node/examples/controlplane a
//
// The example authenticates nobody. docs/controllers.md explains the controller.
package main

import (
	"context"
	"log"
	"net/http"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/examples/local"
)

func main() {
	local.Main("controlplane", func(id string, node *cluster.Node) local.Service {
		s, err := newStore(node)
		if err != nil {
			log.Fatal(err)
		}
		c := controller{s, &loggedDNS{}}
		stopping, stop := context.WithCancel(context.Background())
		mux := http.NewServeMux()
		mux.Handle("/", newAPI(s))
		mux.Handle("GET /v1/watch", newFeed(stopping, s))
		return local.Service{Handler: mux, Work: func(ctx context.Context) {
			context.AfterFunc(ctx, stop)
			log.Printf("%s: %v", id, c.run(ctx, id))
		}}
	})
}

// loggedDNS stands for a DNS provider. It logs each record that differs from the last one that this instance has set.
type loggedDNS struct{ records sync.Map }

func (d *loggedDNS) point(_ context.Context, host, agent string) error {
	if old, _ := d.records.Swap(host, agent); old != agent {
		log.Printf("DNS: %s points to %q", host, agent)
	}
	return nil
}

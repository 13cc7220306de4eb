package web_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

// This example lets each user watch only the rooms that they belong to.
func ExampleFeed() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	type Room struct {
		Members map[string]bool `json:"members"`
	}
	rooms := cluster.NewMap[Room](node, tree.Path{"rooms"})
	assign := func(room, user string) {
		if _, err := rooms.Put(ctx, room, Room{Members: map[string]bool{user: true}}); err != nil {
			log.Fatal(err)
		}
	}
	assign("kitchen", "anna")
	assign("office", "bert")

	users := map[string]string{"Bearer annas-token": "anna"} // stands for the service's sessions
	mux := http.NewServeMux()
	mux.Handle("GET /v1/watch", web.Feed(node, web.FeedConfig{
		Select: func(r *http.Request, _ tree.Path) (string, tree.Query, error) {
			user, ok := users[r.Header.Get("Authorization")]
			if !ok {
				return "", tree.Query{}, web.ErrUnauthenticated
			}
			query, err := rooms.Query(tree.FieldAt("members", user).Equals(true))
			return user, query, err
		},
	}))
	server := httptest.NewServer(mux)
	defer server.Close()

	anna, err := client.New(client.Config{Addresses: []string{server.URL}, Token: "annas-token"})
	if err != nil {
		log.Fatal(err)
	}
	defer anna.Close()
	for event, err := range anna.Watch(ctx, nil) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("reset=%t %s\n", event.Reset, event.Result)
		if !event.Reset {
			break
		}
		assign("kitchen", "bert")
	}
	// Output:
	// reset=true {"kitchen":{"members":{"anna":true}}}
	// reset=false {}
}

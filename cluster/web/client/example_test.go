package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"
	"os"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// A transfer between two accounts, guarded by the revision of the balance that was read.
func Example() {
	ctx := context.Background()
	node, stop := openNode(ctx)
	defer stop()
	server := httptest.NewServer(web.Handler(node, web.Config{Authorize: policy.Everyone}))
	defer server.Close()

	c, err := client.New(client.Config{Addresses: []string{server.URL}})
	check(err)
	defer c.Close()

	anna, bert := tree.Path{"accounts", "anna"}, tree.Path{"accounts", "bert"}
	revision, err := c.Set(ctx, anna, 100)
	check(err)
	balance, err := c.Get(ctx, anna, client.Linearizable())
	check(err)

	transfer := client.Transaction{
		If:   []client.Condition{client.Unmodified(anna, balance.Modified)},
		Then: []client.Op{client.Add(anna, -30), client.Add(bert, 30)},
	}
	_, err = c.Transact(ctx, transfer)
	check(err)
	_, err = c.Transact(ctx, transfer)
	fmt.Println("second transfer conflicts:", errors.Is(err, client.ErrConflict))

	for event, err := range c.Watch(ctx, tree.Path{"accounts"}, client.Since(revision)) {
		check(err)
		var accounts map[string]int
		check(event.Decode(&accounts))
		fmt.Println(event.Revision, accounts)
		break
	}
	// Output:
	// second transfer conflicts: true
	// 2 map[anna:70 bert:30]
}

// openNode opens a one-node cluster.
func openNode(ctx context.Context) (_ *cluster.Node, stop func()) {
	dir, err := os.MkdirTemp("", "gstate-example-")
	check(err)
	node, err := cluster.Open(ctx, cluster.Config{
		ID: "a", Dir: dir, Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, Network: memnet.New().Host("a"),
		HeartbeatTimeout: 100 * time.Millisecond, ElectionTimeout: 100 * time.Millisecond, Logger: hclog.NewNullLogger(),
	})
	check(err)
	check(node.WaitReady(ctx))
	return node, func() {
		node.Close()
		os.RemoveAll(dir)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

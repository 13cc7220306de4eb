package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// Job board: workers on all instances claim the most urgent unclaimed job. A
// transaction that loses a race runs again and finds the next job, so no job is
// claimed twice. If a worker dies, its job is released after the TTL, and a late
// completion is rejected. Each claim scans all waiting jobs on every member, so
// this suits hundreds of jobs. Without priorities, use recipe.Queue, which also
// counts deliveries.
func Example_jobBoard() {
	// Three instances in one process. A real service has one node per process, with a Dir and TCP.
	peers := []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
	network := memnet.New()
	var nodes []*cluster.Node
	for _, peer := range peers {
		node, err := cluster.Open(context.Background(), cluster.Config{
			ID: peer.ID, Peers: peers, Network: network.Host(peer.ID), HeartbeatTimeout: 200 * time.Millisecond,
			Tune: func(e *cluster.Engine) {
				e.Logs, e.Stable, e.Snapshots = raft.NewInmemStore(), raft.NewInmemStore(), raft.NewInmemSnapshotStore()
			},
		})
		if err != nil {
			log.Fatal(err)
		}
		defer node.Close()
		nodes = append(nodes, node)
	}
	ctx := context.Background()
	jobs := tree.Path{"jobs"}
	for job, priority := range map[string]int{"invoices": 9, "thumbnails": 1, "digest": 5} {
		if _, err := nodes[0].Insert(ctx, jobs.Child(job), map[string]any{"priority": priority}); err != nil {
			log.Fatal(err)
		}
	}
	next, err := tree.Subtree(jobs).Select(
		tree.Keys().Where(tree.Field("by").Missing()).OrderByDescending("priority").Limit(1))
	if err != nil {
		log.Fatal(err)
	}

	take := func(node *cluster.Node, worker string) (job string, token uint64) {
		for job == "" {
			// Start a new watch each time. A long-lived one coalesces changes, and
			// would miss a job that was claimed and released in between.
			for event, err := range node.Watch(ctx, next) {
				if err != nil {
					log.Fatal(err)
				}
				if event.Value.Len() > 0 {
					break
				}
			}
			claim, err := node.Transact(ctx, func(tx *cluster.Tx) error {
				waiting, _ := tx.Query(next)
				first, _ := waiting.Get("0")
				if job = first.Str(); job == "" {
					return nil
				}
				by := jobs.Child(job).Child("by")
				return tx.Do(cluster.Insert(by, worker), cluster.Ephemeral(by, 10*time.Second))
			})
			if err != nil {
				log.Fatal(err)
			}
			token = claim.Revision
		}
		return job, token
	}
	job, _ := take(nodes[1], "b")
	fmt.Println("b has", job)

	var both sync.WaitGroup
	var taken [2]string
	both.Go(func() { taken[0], _ = take(nodes[0], "a") })
	both.Go(func() { taken[1], _ = take(nodes[2], "c") })
	both.Wait()
	slices.Sort(taken[:])
	fmt.Println("a and c have", taken)

	nodes[1].Close() // or it crashes
	job, token := take(nodes[0], "a")
	if _, err := nodes[0].Remove(ctx, jobs.Child(job), cluster.Held(jobs.Child(job).Child("by"), token)); err != nil {
		log.Fatal(err)
	}
	fmt.Println("a has done", job)
	// Output:
	// b has invoices
	// a and c have [digest thumbnails]
	// a has done invoices
}

// Inventory: an order reserves all of its articles or none, and holds them while
// the customer pays. An unpaid reservation expires and returns the stock, even if
// the instance that made it is gone, and can then no longer be paid. The OnLeave
// operations run on any deletion, so payment clears them before it deletes the
// reservation.
func Example_inventory() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	stock := cluster.NewMap[int](node, tree.Path{"stock"})
	reservations, orders := tree.Path{"reservations"}, tree.Path{"orders"}
	if _, err := stock.Insert(ctx, "tent", 2); err != nil {
		log.Fatal(err)
	}
	if _, err := stock.Insert(ctx, "stove", 5); err != nil {
		log.Fatal(err)
	}

	reserve := func(order string, articles map[string]int, hold time.Duration) error {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			at := reservations.Child(order)
			var back []cluster.Op
			for article, n := range articles {
				left, _, err := stock.Ref(article).GetIn(tx)
				if err != nil {
					return err
				}
				if left < n {
					return fmt.Errorf("%d of %s left", left, article)
				}
				if err := tx.Do(cluster.Add(stock.Ref(article).Path(), -n)); err != nil {
					return err
				}
				back = append(back, cluster.Add(stock.Ref(article).Path(), n))
			}
			return tx.Do(cluster.Insert(at, articles), cluster.Expire(at, hold), cluster.OnLeave(at, back...))
		})
		return err
	}
	pay := func(order string, articles map[string]int) error {
		at := reservations.Child(order)
		_, err := node.Apply(ctx, cluster.OnLeave(at), cluster.Remove(at), cluster.Insert(orders.Child(order), articles))
		return err
	}

	one, two := map[string]int{"tent": 1, "stove": 1}, map[string]int{"tent": 2, "stove": 1}
	fmt.Println(reserve("7001", one, 10*time.Minute), pay("7001", one))
	fmt.Println(reserve("7002", two, 10*time.Minute))
	fmt.Println(reserve("7003", one, 50*time.Millisecond))
	for event, err := range stock.Ref("tent").Watch(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		if event.Value == 1 {
			break // order 7003 has expired
		}
	}
	stoves, err := stock.Get("stove")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(errors.Is(pay("7003", one), cluster.ErrNotFound), stoves.Value)
	// Output:
	// <nil> <nil>
	// 1 of tent left
	// <nil>
	// true 4
}

// Leaderboard: points are added atomically, without a read, and every instance
// watches the top players. A write that does not affect them wakes no watcher, and
// one that does costs time proportional to the change, not to the number of
// players. Ties are ordered by key.
func Example_leaderboard() {
	type player struct {
		Name   string `json:"name"`
		Points int    `json:"points"`
	}
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	players := cluster.NewMap[player](node, tree.Path{"players"})
	for key, name := range map[string]string{"p1": "Anna", "p2": "Bert", "p3": "Carl", "p4": "Dora"} {
		if _, err := players.Insert(ctx, key, player{Name: name}); err != nil {
			log.Fatal(err)
		}
	}
	score := func(key string, points int) {
		path := players.Ref(key).Path().Child("points")
		if _, err := node.Apply(ctx, cluster.Add(path, points).If(cluster.Exists(path))); err != nil { // without it, Add would create the player
			log.Fatal(err)
		}
	}
	score("p1", 40)
	score("p2", 30)

	top, err := tree.Subtree(players.Path()).Select(
		tree.Each(tree.Fields("name", "points")).OrderByDescending("points").Limit(2))
	if err != nil {
		log.Fatal(err)
	}
	for event, err := range node.Watch(ctx, top) {
		if err != nil {
			log.Fatal(err)
		}
		var best []player
		if err := event.Value.Decode(&best); err != nil {
			log.Fatal(err)
		}
		fmt.Println(best)
		if best[0].Name == "Carl" {
			break
		}
		score("p4", 20)
		score("p3", 50)
	}
	// Output:
	// [{Anna 40} {Bert 30}]
	// [{Carl 50} {Anna 40}]
}

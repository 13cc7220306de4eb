// Quickstart writes a job under a lock and watches all jobs. Without an argument it runs a single
// node in memory. With a, b or c it runs that member of a three-node cluster on this machine,
// which forms once all three are running.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type Job struct {
	Due    time.Time `json:"due"`
	Weight float64   `json:"weight"`
	Tags   []string  `json:"tags"`
}

func main() {
	cfg := cluster.Config{Dev: true} // one node in memory; add Dir to keep the data
	if len(os.Args) > 1 {
		cfg = cluster.Config{ID: os.Args[1], Dir: "data/" + os.Args[1], Peers: []cluster.Peer{
			{ID: "a", Address: "127.0.0.1:7001"},
			{ID: "b", Address: "127.0.0.1:7002"},
			{ID: "c", Address: "127.0.0.1:7003"},
		}}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := serve(ctx, node, log.Printf); ctx.Err() == nil {
		log.Print(err)
	}
}

func serve(ctx context.Context, node *cluster.Node, logf func(string, ...any)) error {
	if err := node.WaitReady(ctx); err != nil { // waits for a quorum
		return err
	}
	jobs := cluster.NewMap[Job](node, tree.Path{"jobs"})
	mutex, err := recipe.NewMutex(node, tree.Path{"locks", "jobs"}, recipe.DefaultTTL)
	if err != nil {
		return err
	}
	held, err := mutex.Lock(ctx)
	if err != nil {
		return err
	}
	// Put creates or overwrites. This one needs the lock to be held, and expires after 10 s.
	job := Job{Due: time.Now().Add(time.Hour), Weight: 1.5, Tags: []string{"daily"}}
	_, err = jobs.WithTTL(10*time.Second).Put(ctx, node.Status().ID, job, held.Condition())
	if err := errors.Join(err, held.Unlock(ctx)); err != nil {
		return err
	}
	for event, err := range jobs.Watch(ctx) { // the current entries, then every instance's changes
		if err != nil {
			return err
		}
		for _, change := range event.Changes {
			if change.Is {
				logf("job %s: %+v", change.Key, change.New)
			} else {
				logf("job %s is gone", change.Key)
			}
		}
	}
	return nil
}

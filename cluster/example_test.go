package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// This is the main function of one instance of a three-instance service.
func Example_embedding() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	node, err := cluster.Open(ctx, cluster.Config{
		ID:  os.Args[1],
		Dir: "data-" + os.Args[1],
		Peers: []cluster.Peer{ // the same list on every instance
			{ID: "a", Address: "127.0.0.1:7001"},
			{ID: "b", Address: "127.0.0.1:7002"},
			{ID: "c", Address: "127.0.0.1:7003"},
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()              // hands over leadership
	if node.WaitReady(ctx) == nil { // a quorum is up
		_, err := node.Insert(ctx, tree.Path{"users", os.Args[1]}, map[string]any{"age": 41})
		log.Print("inserted: ", err) // <nil>, or "item exists" after an earlier run
	}
	for event, err := range node.Watch(ctx, tree.Subtree(tree.Path{"users"})) {
		if err != nil {
			break // Ctrl-C
		}
		log.Print(event.Revision, " ", event.Value)
	}
}

// A service opens one node in each of its instances. This cluster has a single
// member, which no peer dials, so any port will do. With three members, Peers lists
// all of them and is the same on each.
func Example() {
	dir, err := os.MkdirTemp("", "gstate")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{
		ID:    "a",
		Dir:   dir,
		Peers: []cluster.Peer{{ID: "a", Address: "127.0.0.1:0"}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	anna := tree.Path{"users", "anna"}
	if _, err := node.Insert(ctx, anna, map[string]any{"name": "Anna", "age": 41}); err != nil {
		log.Fatal(err)
	}
	if _, err := node.Remove(ctx, anna); err != nil {
		log.Fatal(err)
	}
	_, err = node.Update(ctx, anna, map[string]any{"age": 42})
	fmt.Println(err, errors.Is(err, cluster.ErrNotFound))
	// Output: update users.anna: item not found (revision 2) true
}

// A watch yields the current result first, and then each new result.
func ExampleNode_Watch() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()

	keys, err := tree.ParseQuery([]byte(`{"items": {"_": "$key"}}`))
	if err != nil {
		log.Fatal(err)
	}
	for event, err := range node.Watch(ctx, keys) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Revision, event.Value)
		if event.Revision == 2 {
			break
		}
		next := fmt.Sprint("item-", event.Revision+1)
		if _, err := node.Insert(ctx, tree.Path{"items", next}, true); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// 0 {}
	// 1 {"items":["item-1"]}
	// 2 {"items":["item-1","item-2"]}
}

// Compare-and-swap: the write is rejected if any node has changed the item since it
// was read.
func ExampleUnmodified() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()

	stock := tree.Path{"stock"}
	read, err := node.Set(ctx, stock, 1)
	if err != nil {
		log.Fatal(err)
	}
	take := func() error {
		_, err := node.Update(ctx, stock, 0, cluster.Unmodified(stock, read))
		return err
	}
	fmt.Println(take())
	fmt.Println(errors.Is(take(), cluster.ErrConflict))
	// Output:
	// <nil>
	// true
}

// An instance registers itself for as long as it runs, and claims a job that is
// released when it stops. A counter records the departures.
func ExampleEphemeral() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()

	me, job := tree.Path{"instances", "a"}, tree.Path{"jobs", "report", "by"}
	_, err = node.Apply(ctx,
		cluster.Set(me, "10.0.0.1"),
		cluster.Ephemeral(me, 10*time.Second),
		cluster.OnLeave(me, cluster.Add(tree.Path{"left"}, 1)),
		cluster.Insert(job, "a"),
		cluster.KeepWhile(job, me))
	if err != nil {
		log.Fatal(err)
	}
	for event, err := range node.Watch(ctx, tree.Subtree(tree.Path{"jobs"})) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(event.Value, event.Expelled)
		if len(event.Expelled) > 0 {
			break
		}
		// Deregister explicitly. Close or a session timeout has the same effect.
		if _, err := node.Remove(ctx, me); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// {"report":{"by":"a"}} []
	// {"report":{}} [{jobs.report.by 2 keeper}]
}

// A Ref reads and writes one value as a Go type. A conditional Put fails after a
// concurrent write, whereas Update retries and never loses one.
func ExampleRef() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()

	type limits struct {
		PerSecond int `json:"perSecond"`
		Burst     int `json:"burst"`
	}
	ref := cluster.NewRef[limits](node, tree.Path{"limits"})
	if _, err := ref.Put(ctx, limits{PerSecond: 100, Burst: 20}); err != nil {
		log.Fatal(err)
	}
	seen, err := ref.Get()
	if err != nil {
		log.Fatal(err)
	}
	_, err = ref.Update(ctx, func(l limits) (limits, error) {
		l.PerSecond *= 2
		return l, nil
	})
	if err != nil {
		log.Fatal(err)
	}
	_, err = ref.Put(ctx, limits{}, cluster.Unmodified(ref.Path(), seen.Revision))
	now, _ := ref.Get()
	fmt.Printf("%v, then %+v at revision %d\n", errors.Is(err, cluster.ErrConflict), now.Value, now.Revision)

	if _, err := node.Set(ctx, tree.Path{"limits", "burst"}, "many"); err != nil {
		log.Fatal(err)
	}
	_, err = ref.Get()
	fmt.Println(errors.Is(err, cluster.ErrWrongKind))
	// Output:
	// true, then {PerSecond:200 Burst:20} at revision 2
	// true
}

// A watch of a Map yields all entries first, and then the puts and deletions.
func ExampleMap_Watch() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()

	type job struct {
		State string `json:"state"`
	}
	jobs := cluster.NewMap[job](node, tree.Path{"jobs"})
	if _, err := jobs.Insert(ctx, "report", job{"waiting"}); err != nil {
		log.Fatal(err)
	}
	next := []func() (uint64, error){
		func() (uint64, error) {
			return jobs.Update(ctx, "report", func(job) (job, error) { return job{"running"}, nil })
		},
		func() (uint64, error) { return node.Set(ctx, tree.Path{"jobs", "mail"}, "no job") },
		func() (uint64, error) { return jobs.Remove(ctx, "report") },
	}
	for event, err := range jobs.Watch(ctx) {
		if err != nil {
			fmt.Println(errors.Is(err, cluster.ErrWrongKind)) // the watch continues
			continue
		}
		for _, change := range event.Changes {
			if change.Is {
				fmt.Println(event.Revision, "put", change.Key, change.New.State)
			} else {
				fmt.Println(event.Revision, "removed", change.Key, change.Old.State)
			}
		}
		if len(next) == 0 {
			break
		}
		if _, err := next[0](); err != nil {
			log.Fatal(err)
		}
		next = next[1:]
	}
	// Output:
	// 1 put report waiting
	// 2 put report running
	// true
	// 4 removed report running
}

// The leader cleans up for the whole cluster. The deletion is conditional, so a
// deposed leader cannot delete an item that is in use again.
func ExampleNode_WhileLeading() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx := context.Background()
	job := tree.Path{"jobs", "a"}
	seen, err := node.Set(ctx, job, "done")
	if err != nil {
		log.Fatal(err)
	}
	err = node.WhileLeading(ctx, func(ctx context.Context, term uint64) error {
		_, err := node.Remove(ctx, job, cluster.Unmodified(job, seen))
		return err
	})
	fmt.Println(err, node.Tree().Len())
	// Output: <nil> 1
}

// Config.Trace turns writes into tracing spans. With OpenTelemetry the callback is:
//
//	_, span := tracer.Start(ctx, "gstate write", trace.WithTimestamp(write.Queued))
//	if !write.Sent.IsZero() {
//		span.AddEvent("sent", trace.WithTimestamp(write.Sent))
//	}
//	if !write.Committed.IsZero() {
//		span.AddEvent("committed", trace.WithTimestamp(write.Committed))
//	}
//	span.RecordError(write.Err) // ignores nil
//	span.End()
//
// ctx carries the span of the request that made the write. This example only
// prints.
func ExampleWriteTrace() {
	cfg := cluster.Config{
		ID:    "a",
		Peers: []cluster.Peer{{ID: "a", Address: "127.0.0.1:0"}},
		Trace: func(ctx context.Context, write cluster.WriteTrace) {
			fmt.Println(write.Sent.Before(write.Committed), write.Err)
		},
	}
	var err error
	if cfg.Dir, err = os.MkdirTemp("", "gstate"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(cfg.Dir)
	node, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	_, _ = node.Insert(context.Background(), tree.Path{"a"}, 1)
	_, _ = node.Insert(context.Background(), tree.Path{"a"}, 1)
	// Output:
	// true <nil>
	// true item exists
}

// Put overwrites an item, whereas Set merges into it.
func ExampleNode_Put() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, anna := context.Background(), tree.Path{"users", "anna"}

	for _, value := range []map[string]any{{"name": "Anna", "age": 41}, {"age": 42}} {
		if _, err := node.Put(ctx, anna, value); err != nil {
			log.Fatal(err)
		}
	}
	item, _ := node.Tree().Get(anna)
	fmt.Println(item.Value())
	// Output: {"age":42}
}

// The function runs again if another write changes what it has read.
func ExampleNode_Transact() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, accounts := context.Background(), cluster.NewMap[int](node, tree.Path{"accounts"})
	if _, err := accounts.Put(ctx, "anna", 100); err != nil {
		log.Fatal(err)
	}

	_, err = node.Transact(ctx, func(tx *cluster.Tx) error {
		return errors.Join(
			accounts.Ref("anna").UpdateIn(tx, func(balance int) (int, error) { return balance - 30, nil }),
			accounts.Ref("bert").UpsertIn(tx, func(balance int, _ bool) (int, error) { return balance + 30, nil }))
	})
	fmt.Println(node.Tree().Root().Value(), err)
	// Output: {"accounts":{"anna":70,"bert":30}} <nil>
}

// TreeAt reads the state as it was at a revision.
func ExampleNode_TreeAt() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, mode := context.Background(), tree.Path{"mode"}
	before, err := node.Put(ctx, mode, "normal")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := node.Put(ctx, mode, "maintenance"); err != nil {
		log.Fatal(err)
	}

	past, err := node.TreeAt(ctx, before)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(past.Root().Value())
	// Output: {"mode":"normal"}
}

// A mirror has the whole state and API, but no disk and no vote. The members set the same MirrorToken.
func Example_mirror() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{
		Mirror:      true,
		Join:        []string{"127.0.0.1:7001"},
		MirrorToken: os.Getenv("MIRROR_TOKEN"),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	if err := node.WaitReady(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(node.Tree().Revision())
}

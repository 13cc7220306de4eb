package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// TestGrowthFromOneNode grows node a to three nodes under load: first the wrong way,
// with a longer peer list, then by joining, with kills in between. Two clusters would
// accept one insert twice, or lose an acknowledged one.
func TestGrowthFromOneNode(t *testing.T) {
	tier.Slow(t)
	program, err := nodes.Build(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			grow(t, program, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func grow(t *testing.T, program nodes.Program, random *rand.Rand) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := nodes.New(nodes.Config{Program: program, Dir: t.ArtifactDir(), Count: 1, Spares: 2})
	must(err)
	defer cluster.Close()
	ids := []string{"a", "b", "c"}
	addresses := map[string]string{}
	for _, id := range ids {
		addresses[id] = "http://" + cluster.Network().Place(id).HTTP
	}
	transport := client.Transport()
	defer transport.CloseIdleConnections()
	load := &rivalInserts{t: t, client: client.New(addresses, transport), accepted: map[string]int64{}}
	loading, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	clients.Go(func() { load.run(loading, ids) })

	must(cluster.Start("a"))
	load.awaitMore("a runs alone", 100)

	must(cluster.Kill("a"))
	cluster.ListSpares(true)
	must(cluster.Start("b"))
	must(cluster.Start("c"))
	time.Sleep(2 * time.Second) // several election timeouts, in which b and c must not bootstrap
	must(cluster.Start("a"))
	load.awaitMore("a runs with the longer peer list", 100)
	must(cluster.Kill("a"))
	must(cluster.Kill("b"))
	must(cluster.Kill("c"))

	cluster.ListSpares(false)
	for _, id := range ids {
		must(cluster.Start(id))
	}
	for range 3 {
		time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
		victim := ids[random.IntN(len(ids))]
		must(cluster.Kill(victim))
		must(cluster.Start(victim))
	}
	await(t, "all nodes are voters", func() bool {
		voters, _ := load.client.Voters(t.Context(), "b")
		return len(voters) == len(ids)
	})
	load.awaitMore("three nodes run", 100)
	must(cluster.Kill("a"))
	load.awaitMore("b and c run without a", 100)
	must(cluster.Start("a"))

	stop()
	clients.Wait()
	load.checkFinalState(ids)
	for _, crash := range cluster.Crashes() {
		t.Error(crash)
	}
}

// await polls until done returns true, and fails the test after a minute.
func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

// rivalInserts sends each insert to all nodes at once. At most one may accept it.
type rivalInserts struct {
	t      *testing.T
	client *client.Client

	mu sync.Mutex
	// accepted maps each item to the value of its acknowledged insert.
	accepted map[string]int64
}

func (r *rivalInserts) run(ctx context.Context, ids []string) {
	for round := 0; ctx.Err() == nil; round++ {
		var inserts sync.WaitGroup
		for i, id := range ids {
			inserts.Go(func() { r.insert(ctx, id, fmt.Sprint("inserts/k", round), int64(round*len(ids)+i+1)) })
		}
		inserts.Wait()
		time.Sleep(5 * time.Millisecond)
	}
}

func (r *rivalInserts) insert(ctx context.Context, node, item string, value int64) {
	request := history.Request{Function: history.Insert, Node: node, Item: item, Number: value, Timeout: 300 * time.Millisecond}
	if kind, _ := r.client.Do(ctx, request); kind != history.OK {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, again := r.accepted[item]; again {
		r.t.Errorf("two nodes accepted the insert of %s", item)
	}
	r.accepted[item] = value
}

func (r *rivalInserts) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.accepted)
}

// awaitMore waits for n more acknowledged inserts.
func (r *rivalInserts) awaitMore(phase string, n int) {
	r.t.Helper()
	want := r.count() + n
	await(r.t, "inserts succeed while "+phase, func() bool { return r.count() >= want })
}

// checkFinalState checks that all nodes hold one tree with every acknowledged insert.
func (r *rivalInserts) checkFinalState(ids []string) {
	var dumps []history.Dump
	await(r.t, "all nodes are at one revision", func() bool {
		dumps = nil
		for _, id := range ids {
			revision, err := r.client.Newest(r.t.Context(), id)
			if err != nil {
				return false
			}
			dump, err := r.client.Dump(r.t.Context(), id, revision)
			if dumps = append(dumps, dump); err != nil || dump.Revision != dumps[0].Revision {
				return false
			}
		}
		return true
	})
	for _, finding := range checker.Agreement(dumps) {
		r.t.Error(finding.Text)
	}
	for item, value := range r.accepted {
		if got := dumps[0].Items[item]; got != value {
			r.t.Errorf("%s is %d, but the insert of %d was acknowledged", item, got, value)
		}
	}
}

package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

var feedsPath, pollersPath = tree.Path{"feeds"}, tree.Path{"pollers"}

// pollers runs supervisors of a map of strings, and checks that calls for one entry do not overlap.
type pollers struct {
	t *testing.T

	mu       sync.Mutex
	running  map[string]*poller
	starts   int
	failures map[string]int
}

type poller struct {
	recipe.Assigned[string]
	ctx      context.Context
	instance string
}

func newPollers(t *testing.T) *pollers {
	return &pollers{t: t, running: map[string]*poller{}, failures: map[string]int{}}
}

func (p *pollers) start(node recipe.Node, feeds cluster.Map[string], name string) (stop func() error) {
	s := must(recipe.NewSupervisor(node, pollersPath, feeds, recipe.SupervisorConfig{
		Partitions: recipe.PartitionsConfig{Count: 6, TTL: ttl},
		Failed: func(key string, _ error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failures[key]++
		},
	}))(p.t)
	return background(p.t, func(ctx context.Context) error {
		return s.Run(ctx, name, func(ctx context.Context, entry recipe.Assigned[string]) error {
			switch entry.Value {
			case "fail":
				return errors.New("failed")
			case "panic":
				panic("panicked")
			case "exit":
				runtime.Goexit()
			case "done":
				return nil
			}
			return p.poll(&poller{entry, ctx, name})
		})
	})
}

func (p *pollers) poll(own *poller) error {
	p.mu.Lock()
	if last := p.running[own.Key]; last != nil && !errors.Is(context.Cause(last.ctx), recipe.ErrLost) {
		p.t.Errorf("%s starts %s while %s runs it", own.instance, own.Key, last.instance)
	}
	p.running[own.Key] = own
	p.starts++
	p.mu.Unlock()
	<-own.ctx.Done()
	time.Sleep(130 * time.Millisecond)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running[own.Key] == own {
		delete(p.running, own.Key)
	}
	return own.ctx.Err()
}

// expect waits, and then checks the running entries. It returns them, and the number of starts since the last call.
func (p *pollers) expect(after time.Duration, want map[string]string) (running map[string]*poller, starts int) {
	p.t.Helper()
	time.Sleep(after)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !maps.EqualFunc(p.running, want, func(got *poller, value string) bool { return got.Value == value && got.ctx.Err() == nil }) {
		p.t.Fatalf("running %v, want %v", p.running, want)
	}
	starts, p.starts = p.starts, 0
	return maps.Clone(p.running), starts
}

func numberedFeeds(n int) map[string]string {
	feeds := make(map[string]string)
	for i := range n {
		feeds[fmt.Sprint("feed", i)] = "first"
	}
	return feeds
}

func TestSupervisorSpreadsEntriesAndFencesThem(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		p, want, leader, cut := newPollers(t), numberedFeeds(30), c.Node(c.Leader()), c.Followers()[0]
		must(leader.Put(t.Context(), feedsPath, want))(t)
		var stops []func() error
		for _, id := range c.IDs() {
			stops = append(stops, p.start(c.Node(id), cluster.NewMap[string](c.Node(id), feedsPath), id))
		}
		before, _ := p.expect(time.Minute, want)
		c.Network().Isolate(cut)
		after, _ := p.expect(time.Minute, want)
		instances := map[string]bool{}
		for key, old := range before {
			instances[old.instance] = true
			_, err := leader.Put(t.Context(), tree.Path{"result"}, key, old.Condition())
			if lost := old.instance == cut; errors.Is(err, recipe.ErrLost) != lost || lost && after[key].Token() <= old.Token() {
				t.Errorf("%s moved from %s to %s, and a fenced write gives %v", key, old.instance, after[key].instance, err)
			}
		}
		if len(instances) != 3 {
			t.Errorf("the entries ran on %v", instances)
		}
		c.Network().HealAll()
		p.expect(time.Minute, want)
		for _, stop := range stops {
			if err := stop(); !errors.Is(err, context.Canceled) {
				t.Errorf("Run returned %v", err)
			}
		}
		p.expect(0, nil)
	})
}

// treeCountingNode counts the reads of the tree. Partitions.Index makes one for each key.
type treeCountingNode struct {
	recipe.Node
	reads *atomic.Int64
}

func (n treeCountingNode) Tree() *tree.Tree {
	n.reads.Add(1)
	return n.Node.Tree()
}

func TestSupervisorFollowsTheMap(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, p, want := t.Context(), c.Node("a"), newPollers(t), numberedFeeds(200)
		feeds := cluster.NewMap[string](node, feedsPath)
		var reads atomic.Int64
		p.start(treeCountingNode{node, &reads}, feeds, "a")
		p.expect(time.Minute, nil)
		must(node.Put(ctx, feedsPath, want))(t)
		p.expect(time.Second, want)

		reads.Store(0)
		want["new"], want["feed1"], want["feed2"] = "first", "third", "back"
		delete(want, "feed0")
		must(feeds.Put(ctx, "new", "first"))(t)
		must(feeds.Put(ctx, "feed3", "first"))(t)
		must(feeds.Put(ctx, "feed1", "second"))(t)
		must(feeds.Delete(ctx, "feed0"))(t)
		must(feeds.Delete(ctx, "feed2"))(t)
		time.Sleep(10 * time.Millisecond) // the canceled calls have not returned yet
		must(feeds.Put(ctx, "feed1", "third"))(t)
		must(feeds.Put(ctx, "feed2", "back"))(t)
		if _, starts := p.expect(time.Second, want); starts != 3 || reads.Load() > 30 {
			t.Errorf("%d starts and %d reads of the tree", starts, reads.Load())
		}

		for key, value := range map[string]any{"feed4": "fail", "feed5": "panic", "feed6": 6, "feed7": nil, "feed8": "exit", "feed9": "done"} {
			must(node.Put(ctx, feedsPath.Child(key), value))(t)
			delete(want, key)
		}
		_, starts := p.expect(5*time.Second, want)
		p.mu.Lock()
		if starts != 0 || !maps.Equal(p.failures, map[string]int{"feed4": 6, "feed5": 6, "feed6": 6, "feed7": 6}) {
			t.Errorf("%d starts, and the failures are %v", starts, p.failures)
		}
		p.mu.Unlock()
		want = numberedFeeds(10)
		must(node.Put(ctx, feedsPath, want))(t)
		p.expect(500*time.Millisecond, want)

		must(node.Put(ctx, feedsPath, []string{"an array"}))(t)
		p.expect(time.Second, nil)
		must(node.Put(ctx, feedsPath, want))(t)
		p.expect(time.Second, want)
		must(node.Delete(ctx, feedsPath))(t)
		if p.expect(time.Second, nil); p.failures[""] != 1 {
			t.Errorf("the array was reported %d times", p.failures[""])
		}
	})
}

func TestSupervisorRejectsBadArguments(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		feeds := cluster.NewMap[string](node, tree.Path{"app", "feeds"})
		for _, path := range []tree.Path{nil, {"app"}, {"app", "feeds"}, {"app", "feeds", "pollers"}} {
			if _, err := recipe.NewSupervisor(node, path, feeds, recipe.SupervisorConfig{}); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("path %v: %v", path, err)
			}
		}
		s := must(recipe.NewSupervisor(node, pollersPath, feeds, recipe.SupervisorConfig{}))(t)
		work := func(context.Context, recipe.Assigned[string]) error { return nil }
		for _, err := range []error{s.Run(t.Context(), "a", nil), s.Run(t.Context(), "", work)} {
			if !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("Run returned %v", err)
			}
		}
		node.Close()
		if err := s.Run(t.Context(), "a", work); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("on a closed node, Run returned %v", err)
		}
	})
}

package fleet

import (
	"context"
	"fmt"
	"iter"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

type app struct {
	Agent  string `json:"agent"`
	Active bool   `json:"active"`
	Load   int    `json:"load"`
	// Address makes a typed scan countable: the filter unquotes it for each record.
	Address string `json:"address,string"`
}

const appsPerAgent = 10

// kind is a way to watch the records of one agent.
type kind struct {
	name string
	// query has a verb for the agent. It is empty for WatchWhere.
	query string
	// nested puts the records below tenants.*.apps instead of apps.
	nested bool
}

var (
	pattern = kind{"pattern", "tenants[agent in [%q] match *.apps.* keyed] $value", true}
	kinds   = []kind{
		{"flat query", "apps[active = true and agent in [%q] keyed] $value", false},
		{"sorted page", "apps[agent in [%q] order -load limit 5] {load}", false},
		pattern,
		{"Map.WatchWhere", "", false},
		{"Group.WatchWhere", "", true},
	}
)

// collection is a Map or a Group.
type collection interface {
	AddIndex(fields ...string) (func(), error)
	WatchWhere(context.Context, tree.Condition, ...cluster.WatchOption) iter.Seq2[cluster.MapEvent[app], error]
}

// fleet is a node with records, and watchers of one kind.
type fleet struct {
	kind
	t    *testing.T
	ctx  context.Context
	node *cluster.Node
	apps collection
	// load is the last value that was written.
	load     int
	watchers sync.WaitGroup
	// events counts the events of all watchers.
	events atomic.Int64
}

func forEachKind(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range kinds {
		t.Run(k.name, func(t *testing.T) { test(t, k) })
	}
}

// run calls test with a node that has the records of the given number of agents.
func (k kind) run(t *testing.T, agents int, test func(*fleet), tune ...func(*cluster.Config)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		f := &fleet{kind: k, t: t, ctx: ctx, node: c.Node("a")}
		defer f.watchers.Wait()
		defer cancel()
		if f.apps = cluster.NewMap[app](f.node, tree.Path{"apps"}); k.nested {
			f.apps = scenarios.Must(cluster.NewGroup[app](f.node, "tenants.*.apps"))
		}
		for i := range appsPerAgent {
			records := map[string]app{}
			for agent := range agents {
				records[key(agent, i)] = app{Agent: nameOf(agent), Active: true, Address: nameOf(agent)}
			}
			scenarios.MustApply(t, f.node, cluster.Set(k.parent(i), records))
		}
		test(f)
	}, tune...)
}

// nameOf returns a name that is too long for the stack buffers of "in" and of the router.
// Each visit of a record therefore allocates, which makes a scan countable.
func nameOf(agent int) string { return fmt.Sprintf("agent-%070d", agent) }

func key(agent, i int) string { return fmt.Sprintf("a%d-%d", agent, i) }

// parent returns the path of the item that has each agent's i-th record.
func (k kind) parent(i int) tree.Path {
	if k.nested {
		return tree.Path{"tenants", fmt.Sprint("t", i), "apps"}
	}
	return tree.Path{"apps"}
}

// write changes the result of one agent, and waits for the watchers.
func (f *fleet) write(agent int) {
	f.load++
	scenarios.MustApply(f.t, f.node, cluster.Put(f.parent(0).Child(key(agent, 0), "load"), f.load))
	synctest.Wait()
}

// watch reads the events of an agent while more returns true.
func (f *fleet) watch(agent int, more func(cluster.Event) bool, options ...cluster.WatchOption) {
	handle := func(event cluster.Event, err error) bool {
		if event.Reset || err != nil && f.ctx.Err() == nil {
			f.t.Errorf("agent %d: reset is %t, and the error is %v", agent, event.Reset, err)
		}
		return err == nil && more(event)
	}
	if f.query != "" {
		f.node.Watch(f.ctx, scenarios.Must(tree.ParseQueryText(fmt.Sprintf(f.query, nameOf(agent)))), options...)(handle)
		return
	}
	where := tree.And(tree.Field("address").AtLeast("a"), tree.Field("agent").Equals(nameOf(agent)))
	for event, err := range f.apps.WatchWhere(f.ctx, where, options...) {
		if !handle(event.Event, err) {
			return
		}
	}
}

// start starts a watcher for each agent in [from, to), in order.
func (f *fleet) start(from, to int, options ...cluster.WatchOption) {
	for agent := from; agent < to; agent++ {
		f.watchers.Go(func() { f.watch(agent, func(cluster.Event) bool { f.events.Add(1); return true }, options...) })
		synctest.Wait()
	}
}

// samples is the number of measurements for one median, which hides the node's occasional other work.
const samples = 9

// allocated returns the median of the bytes that a call of work allocates.
func allocated(work func(sample int)) float64 {
	bytes := make([]float64, samples)
	for i := range bytes {
		synctest.Wait()
		bytes[i] = float64(scenarios.AllocatedBy(func() { work(i) }))
	}
	return scenarios.Median(bytes)
}

// expectSame fails if the large case allocates over half as much again as the small one.
func expectSame(t *testing.T, what string, small, large float64) {
	t.Helper()
	report := t.Logf
	if large > 1.5*small {
		report = t.Errorf
	}
	report("%s allocates %.0f bytes in the small case, and %.0f in the large one", what, small, large)
}

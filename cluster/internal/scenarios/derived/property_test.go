package derived

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestMaintainedValuesEqualTheTreeAfterEachRandomStep(t *testing.T) {
	for seed := range uint64(tier.Pick(2, 64)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			run(t, seed, (*world).observe, func(w *world) { w.shuffle(steps) })
		})
	}
}

func TestMaintainedValuesEqualTheTreeAfterEachChangeOfTheRootsKind(t *testing.T) {
	tier.Long(t)
	run(t, 0, (*world).observe, (*world).changeRootKinds)
}

// shuffle takes the steps in a random order, and starts more observers before one of them.
func (w *world) shuffle(steps []func(*world)) {
	order := w.random.Perm(len(steps) * tier.Pick(1, 3))
	late := w.random.IntN(len(order))
	for n, i := range order {
		if n == late {
			w.start(w, "late")
		}
		if len(w.keys()) == 0 && w.random.IntN(3) > 0 {
			w.fill()
		}
		steps[i%len(steps)](w)
	}
	if w.resets == 0 {
		w.t.Error("no watch was reset")
	}
}

// changeRootKinds changes the root from each kind to each other.
func (w *world) changeRootKinds() {
	for i, from := range rootKinds {
		for _, to := range rootKinds[:i+1] {
			w.write(from(w))
			w.write(to(w))
		}
		w.write(from(w))
	}
}

var (
	// root is the item that the observers follow. One of its keys needs quotes.
	root = tree.Path{"data", "it.ems"}
	// database receives the same writes as root. It is separate, because a CouchDB feed writes tombstones.
	database = tree.Path{"couch", "db"}
	// target is the item to which links point.
	target = tree.Path{"target"}
	// recipes is the parent of all reactions and supervisors.
	recipes = tree.Path{"recipes"}
)

// world is a cluster with its observers.
type world struct {
	t       *testing.T
	cluster *clustertest.Cluster
	random  *rand.Rand
	// hosts are the IDs of the nodes that have observers: a follower and a mirror.
	hosts []string
	// writer is a member that has no observers.
	writer     *cluster.Node
	hasHistory bool

	// past has the tree after each write, and restored is the index in it of the last restore.
	past     []*tree.Tree
	restored int
	backups  []cluster.Backup
	// log describes the steps so far.
	log []string

	// start starts a generation of observers.
	start     func(w *world, generation string)
	observers []*observer
	// resets counts the resets of resumed watches.
	resets int
	// watching ends with the test, and working ends before the paths of the recipes are removed.
	watching, working context.Context
	watchers, workers sync.WaitGroup
}

// run starts observers on an empty cluster, calls middle between a first and a last child, and empties the tree.
// Odd seeds have no history, and catch up by snapshots.
func run(t *testing.T, seed uint64, start func(*world, string), middle func(*world)) {
	tune := []func(*cluster.Config){}
	if seed%2 == 1 {
		tune = append(tune, scenarios.NoHistory, scenarios.QuickSnapshots)
	}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		w := &world{t: t, cluster: c, start: start, random: rand.New(rand.NewPCG(seed, 0)), hasHistory: seed%2 == 0}
		w.writer, w.hosts = c.Node(c.Leader()), []string{c.Followers()[0], c.AddMirror()}
		var stopWatching, stopWorking context.CancelFunc
		w.watching, stopWatching = context.WithCancel(t.Context())
		w.working, stopWorking = context.WithCancel(w.watching)
		defer w.workers.Wait()
		defer w.watchers.Wait()
		defer stopWatching()

		w.requireEmptyTree()
		w.record("start")
		w.backUp()
		start(w, "early")
		w.write(put(w.newRecord(), "a"))
		w.write(put(w.newRecord(), "b"))
		middle(w)
		w.fill()
		w.deleteEachChild()
		w.write(remove())

		stopWorking()
		w.workers.Wait()
		w.apply("delete everything", cluster.Delete(root[:1]), cluster.Delete(database[:1]), cluster.Delete(target), cluster.Delete(recipes))
		w.verify()
		w.requireEmptyTree()
	}, tune...)
}

func (w *world) requireEmptyTree() {
	w.t.Helper()
	if top := w.writer.Tree().Root(); top.Len() > 0 {
		w.t.Fatalf("the tree is %v, want it empty", top.Value())
	}
}

// observer is one maintained value.
type observer struct {
	name string
	node *cluster.Node
	// check compares the value with the one computed from t.
	check func(t *tree.Tree) error
	// maxLag is how long the value may lag behind an idle node.
	maxLag time.Duration

	// mu guards the value and failure, for an observer that has a goroutine.
	mu sync.Mutex
	// failure is the first event that contradicted the value.
	failure error
}

// update runs a function that changes the value, and keeps its error for the next verification.
func (o *observer) update(change func() error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := change(); o.failure == nil {
		o.failure = err
	}
}

// fail records err, unless ctx has ended the observer.
func (o *observer) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		o.update(func() error { return err })
	}
}

func (o *observer) verify() error {
	for deadline := time.Now().Add(o.maxLag); ; time.Sleep(100 * time.Millisecond) {
		synctest.Wait() // a recipe's write may be due at the instant at which a sleep ends
		o.mu.Lock()
		err, isFinal := o.failure, o.failure != nil
		if err == nil {
			err = o.check(o.node.Tree())
		}
		o.mu.Unlock()
		if err == nil || isFinal || !time.Now().Before(deadline) {
			return err
		}
	}
}

// site is a node on which a generation of observers starts.
type site struct {
	*world
	name string
	node *cluster.Node
	api  http.Handler
}

func (s site) add(name string) *observer {
	o := &observer{name: s.name + ": " + name, node: s.node}
	s.observers = append(s.observers, o)
	return o
}

// observe starts a generation of all observers, and verifies them.
func (w *world) observe(generation string) {
	w.log = append(w.log, "start the "+generation+" observers")
	var sites []site
	for _, id := range w.hosts {
		node := w.cluster.Node(id)
		s := site{w, generation + " on " + id, node, web.Handler(node, web.Config{Authorize: policy.Everyone})}
		sites = append(sites, s)
		s.typedWatches()
		s.indexes()
		s.settings()
		s.couchFeeds()
	}
	for _, shape := range shapes {
		s := pick(w, sites)
		s.views(shape)
		s.watches(shape)
		s.httpFeeds(shape)
	}
	w.verify() // before the recipes write to the tree
	for i, shape := range shapes {
		sites[i%len(sites)].reaction(recipes.Child(generation, shape.name), shape)
	}
	supervisor(recipes.Child(generation, "supervisor"), sites)
	w.verify()
}

// verify waits until the nodes are idle, and compares each maintained value with the tree.
func (w *world) verify() {
	w.t.Helper()
	for _, id := range w.hosts {
		_, err := w.cluster.Node(id).ReadAt(w.t.Context(), w.writer.Tree().Revision())
		w.must(err)
	}
	var failures []string
	for _, o := range w.observers {
		if err := o.verify(); err != nil {
			failures = append(failures, fmt.Sprintf("%s: %v", o.name, err))
		}
	}
	if len(failures) > 0 {
		w.t.Fatalf("after the steps\n\t%s\nthese values are wrong:\n\t%s", strings.Join(w.log, "\n\t"), strings.Join(failures, "\n\t"))
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("after the steps\n\t%s\n%v", strings.Join(w.log, "\n\t"), err)
	}
}

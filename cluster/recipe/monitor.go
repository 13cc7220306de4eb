package recipe

import (
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// MonitorNode is the subset of [cluster.Node] that a [Monitor] uses. Each method must behave like the [cluster.Node]
// method of the same name.
type MonitorNode interface {
	OperatorNode
	// Status reports whether the node is ready.
	Status() cluster.Status
	// QueueRates returns the throughput of a queue.
	QueueRates(path tree.Path) (cluster.QueueRates, bool)
}

const (
	// A scan that has visited more than freeVisits items is reused for reusePerVisit each, up to maxReuse. Its share of the
	// CPU is then independent of how often the node is scraped.
	freeVisits, reusePerVisit, maxReuse = 2000, 200 * time.Microsecond, time.Minute
	// A set of partitions stores nothing once its instances are gone, so a Monitor remembers up to maxRememberedBytes of
	// sets for rememberSets. setBytes is the size of one without its path.
	rememberSets, maxRememberedBytes, setBytes = 24 * time.Hour, 512 << 10, 80
)

// Monitor reports the state of all recipes of a cluster as the metrics gstate_recipe_*, which docs/metrics.md lists.
// Packages cluster/web and gstateprom include them; create a Monitor only for another monitoring system, and keep it
// for the life of the node. It starts no goroutine, and is safe for concurrent use.
//
// A Monitor reports fewer than 2,900 series, however many recipes there are. Locks have none of their own. Of the queues,
// the schedules and the sets of partitions, these have their own:
//
//   - the first 100 of each kind, in the order of their paths;
//   - the 20 worst of the rest for each kind of trouble: a task that has waited for a minute, dead letters, a firing that
//     is a minute overdue, a failed firing, unowned partitions, a reconciler's failing entries, and an entry that has
//     waited or failed for a minute.
//
// All others, and paths over 512 bytes, share [OtherPaths]. A set of partitions without instances stores nothing, so a
// Monitor reports it only if it has seen the set running. It remembers about 5,000 sets.
type Monitor struct {
	node MonitorNode

	// mu is held during a scan, so that concurrent calls share it.
	mu      sync.Mutex
	metrics []cluster.Metric
	expires time.Time
	// sets has the sets of partitions that earlier scans have seen running, by the text of their paths.
	sets      map[string]seenSet
	setsBytes int
}

type seenSet struct {
	count int
	at    time.Time
}

// NewMonitor returns a monitor of the node's local state. It does not block.
func NewMonitor(node MonitorNode) *Monitor { return &Monitor{node: node, sets: map[string]seenSet{}} }

// Metrics returns the same metrics in the same order each time. They describe the whole cluster, and their labels include
// paths. They have no samples while the node is not ready.
//
// A metric has at most 141 samples: for the first 100 recipes of its kind, for up to 40 more that are in trouble, and for
// [OtherPaths]. Locks are reported only in total.
//
// Metrics contacts no other node. It takes time proportional to the number of recipes, and not to that of waiting tasks.
// With thousands of recipes, it may return a result that is up to a minute old.
func (m *Monitor) Metrics() []cluster.Metric {
	if !m.node.Status().Ready { // the replay of the log would bring back sets of partitions that were retired long ago
		return withoutSamples()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !time.Now().Before(m.expires) {
		in := NewInspector(m.node, nil)
		if m.metrics = m.scan(in); in.visited > freeVisits {
			m.expires = time.Now().Add(min(time.Duration(in.visited)*reusePerVisit, maxReuse))
		}
	}
	metrics := slices.Clone(m.metrics)
	for i := range metrics {
		metrics[i].Samples = slices.Clone(metrics[i].Samples)
	}
	return metrics
}

func (m *Monitor) scan(in *Inspector) []cluster.Metric {
	queues, schedules, sets := newSeries(queueGauges), newSeries(scheduleGauges), newSeries(partitionGauges)
	reconcilers := newSeries(reconcilerGauges)
	paths, running := map[string]int{}, map[string]bool{}
	var locks lockTotals
	for d := range nodehook.Open(m.node.Internals()).RecentDeclarations(cluster.DeclarationFilter{}) {
		paths[d.Kind]++
		in.visited++
		switch d.Kind {
		case KindLock, KindSemaphore:
			locks.add(in, d)
		case KindQueue:
			rates, measured := m.node.QueueRates(d.Path)
			queues.add(d.Path.String(), queueReading{in.queueStats(d.Path), rates, measured})
		case KindSchedule:
			status, err := ScheduleStatusIn(in.tree, d.Path)
			schedules.add(d.Path.String(), readSchedule(status, err != nil, in.now))
		case KindPartitions:
			if a, ok := AssignmentAt(in.tree, d.Path); ok {
				in.visited += a.Count()
				path := d.Path.String()
				sets.add(path, partitionsReading{a.Count(), len(a.Unowned()), len(a.Instances)})
				if b, isReconciler := backlogAt(in.tree, d.Path); isReconciler {
					reconcilers.add(path, reconcilerReading{b.waiting, b.failing, b.givenUp, b.age(in.now)})
				}
				running[path] = true
				m.remember(path, seenSet{a.Count(), in.now})
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(m.sets)) {
		if set := m.sets[path]; in.now.Sub(set.at) > rememberSets {
			delete(m.sets, path)
			m.setsBytes -= setBytes + len(path)
		} else if !running[path] {
			sets.add(path, partitionsReading{count: set.count, unowned: set.count})
		}
	}
	grouped := map[string]int{KindQueue: queues.grouped, KindSchedule: schedules.grouped, KindPartitions: sets.grouped}
	return slices.Concat(totalMetrics(paths, grouped, locks), queues.metrics(), schedules.metrics(), sets.metrics(), reconcilers.metrics())
}

func (m *Monitor) remember(path string, set seenSet) {
	if _, known := m.sets[path]; !known {
		if m.setsBytes >= maxRememberedBytes {
			return
		}
		m.setsBytes += setBytes + len(path)
	}
	m.sets[path] = set
}

// lockTotals describes all locks, elections and semaphores together.
type lockTotals struct{ holders, waiters, mostWaiters int }

func (t *lockTotals) add(in *Inspector, d cluster.Declaration) {
	item, _ := in.tree.Get(d.Path)
	if d.Kind == KindLock && item.Len() == 1 { // the usual state of a lock per entity
		t.holders++
		return
	}
	line := lineOf(in.node, d, item)
	in.visited += len(line.entries)
	waiters := len(line.entries) - line.holding
	t.holders, t.waiters, t.mostWaiters = t.holders+line.holding, t.waiters+waiters, max(t.mostWaiters, waiters)
}

// Package presence keeps the list of the workers of each queue in memory, outside the tree and the log. The list only
// decides which node tries a job first and what operators see, so a stale list is safe.
//
//  1. A node with workers announces its record to the leader after each change, and three times per TTL.
//  2. The leader drops a record that has not been announced for its TTL.
//  3. Members copy the leader's records with a long poll, and mirrors copy those of their members.
//  4. A new leader keeps its copy, and gives each record a full TTL.
//
// A node can serve thousands of queues, so messages omit the counts that the receiver already has.
package presence

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
)

// Directory is a node's copy of the records, and the node's own workers. It is safe for concurrent use.
type Directory struct {
	env        component.Env
	node       string
	instance   uint64
	announcing sync.Once

	// mu guards the fields below. It is not held during an RPC.
	mu      sync.Mutex
	records map[uint64]*record
	bytes   int
	// version counts the changes of records, and dropped is the last version that has removed a record.
	version, dropped uint64
	changed          signal

	pools map[*pool]bool
	// withdrawn hides the pools.
	withdrawn bool
	// ownVersion counts the changes of pools, and sentVersion is the last one that the node has tried to announce.
	ownVersion, sentVersion uint64
	ownChanged, sent        signal
}

// signal is closed and replaced at each event.
type signal chan struct{}

func (s *signal) notify() {
	close(*s)
	*s = make(signal)
}

// New returns the empty directory of the node with the given ID.
func New(env component.Env, node string) *Directory {
	return &Directory{
		env: env, node: node, instance: rand.Uint64(), records: map[uint64]*record{}, pools: map[*pool]bool{},
		changed: make(signal), ownChanged: make(signal), sent: make(signal),
	}
}

// Version returns a number that increases whenever the list changes.
func (d *Directory) Version() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.version
}

// Counts returns the number of a queue's workers by node.
func (d *Directory) Counts(queue string) map[string]int {
	d.mu.Lock()
	defer d.mu.Unlock()
	counts := map[string]int{}
	for _, r := range d.records {
		if count := r.Queues[queue]; count > 0 {
			counts[r.Node] += count
		}
	}
	return counts
}

// Queues returns the set of queues that have workers.
func (d *Directory) Queues() map[string]bool {
	d.mu.Lock()
	records := slices.Collect(maps.Values(d.records))
	d.mu.Unlock()
	queues := map[string]bool{}
	for _, r := range records {
		for queue := range r.Queues {
			queues[queue] = true
		}
	}
	return queues
}

// advance begins a new version and returns it. d.mu must be held.
func (d *Directory) advance() uint64 {
	d.version++
	d.changed.notify()
	return d.version
}

// store adds or renews a whole record. d.mu must be held.
func (d *Directory) store(r record) {
	if old := d.records[r.Instance]; old == nil || old.Version != r.Version {
		r.stored = d.advance()
		r.inheritChanges(old)
		d.records[r.Instance], d.bytes = &r, d.bytes+r.size()-old.size()
	}
	d.records[r.Instance].renewed = time.Now()
}

// drop removes a record. d.mu must be held.
func (d *Directory) drop(r *record) {
	delete(d.records, r.Instance)
	d.bytes, d.dropped = d.bytes-r.size(), d.advance()
}

// pause waits for the duration, until wake is closed, or until ctx is done. wake may be nil.
func pause(ctx context.Context, duration time.Duration, wake <-chan struct{}) {
	select {
	case <-time.After(duration):
	case <-wake:
	case <-ctx.Done():
	}
}

// withEachLeader calls run for each leader until ctx is done. run must block until its context ends with that leadership.
func (d *Directory) withEachLeader(ctx context.Context, run func(ctx context.Context, leader string)) {
	for ctx.Err() == nil {
		leader, err := d.env.Leaders.Await(ctx)
		if err != nil {
			return
		}
		leading, cancel := d.env.Leaders.WhileLeader(ctx, leader)
		run(leading, leader)
		cancel()
	}
}

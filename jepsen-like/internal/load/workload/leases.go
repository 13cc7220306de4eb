package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// leasedAtOnce is the number of leased and dependent items in use. It is small, so that each is
	// read around its expiry. ephemeralPerNode is the number of ephemeral items per node.
	leasedAtOnce     = 12
	ephemeralPerNode = 2
	// A TTL is 1 to leaseSteps times leaseStep. Some expire before the first read, and others
	// outlast an election.
	leaseStep  = 200 * time.Millisecond
	leaseSteps = 8
	// One lease in longShare is long. Only a long lease can show that a clock leap shortened it by
	// more than is allowed.
	longLease = 2*checker.LeapMost + time.Second
	longShare = 16
	// sessionTimeout is how long a node may be unreachable before its ephemeral items expire. It is the
	// cluster's minimum.
	sessionTimeout = time.Second
	// refreshes limits the renewals of a lease, so that it eventually expires.
	refreshes = 4
	// maxMisses is how often an item is found missing before it is abandoned.
	maxMisses = 3
)

// Leases creates leased, ephemeral and dependent items, and reads them before and after they
// expire. Create one with NewLeases.
type Leases struct {
	mu struct {
		sync.Mutex
		// open are the items in use, and byItem indexes them.
		open   []*leased
		byItem map[string]*leased
		made   int
		// ephemerals are the ephemeral items that may exist, including abandoned ones.
		ephemerals []*leased
	}
}

// leased is one item.
type leased struct {
	item string
	// inserted is set once the insert is acknowledged.
	inserted bool
	// leases is set if the item has a lease, and grants is the number of renewals left.
	leases bool
	grants int
	// node is the node of an ephemeral item, or empty.
	node string
	// missed counts the responses that did not find the item.
	missed int
}

// NewLeases returns the workload.
func NewLeases() *Leases {
	w := new(Leases)
	w.mu.byItem = map[string]*leased{}
	return w
}

func (w *Leases) Name() string { return "leases" }

// Needs returns the code for an update of an expired item.
func (w *Leases) Needs() []string { return []string{history.NotFound} }

// Next returns the insert of a new item, or a read or write of an existing one.
func (w *Leases) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Leases) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	request := history.Request{Workload: w.Name(), Node: node}
	if x := w.wantedLocked(random, &request); x != nil {
		w.mu.open = append(w.mu.open, x)
		w.mu.byItem[x.item] = x
		return request
	}
	x := w.mu.open[random.IntN(len(w.mu.open))]
	request.Item = x.item
	switch call := subset.Choose(random, "call", 40, 20, 20, 18, 2); {
	case call <= 1:
		request.Function, request.Linearizable = history.Get, call == 0
	case call == 2 && x.grants > 0:
		x.grants--
		request.Function, request.TTL = history.Update, drawLease(random)
	case call <= 3 || !x.leases:
		request.Function = history.Update
	default:
		request.Function = history.Remove
	}
	return request
}

// wantedLocked turns request into an insert if there are too few items of some kind.
func (w *Leases) wantedLocked(random *rand.Rand, request *history.Request) *leased {
	x := &leased{item: fmt.Sprintf("leases/l%d", w.mu.made+1)}
	switch owner := w.ownerLocked(random); {
	case w.countLocked(request.Node) < ephemeralPerNode:
		request.Ephemeral, x.node = sessionTimeout, request.Node
	case w.countLocked("") >= leasedAtOnce:
		return nil
	case owner != "" && random.IntN(3) == 0:
		request.While = owner
	default:
		request.TTL, x.leases, x.grants = drawLease(random), true, random.IntN(1+refreshes)
	}
	if x.node != "" {
		w.mu.ephemerals = append(w.mu.ephemerals, x)
	}
	w.mu.made++
	request.Function, request.Item = history.Insert, x.item
	return x
}

// Tidy removes an ephemeral item of the node, which would otherwise keep sending keep-alives.
func (w *Leases) Tidy(node string) (history.Request, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.mu.ephemerals {
		if x.node == node {
			return history.Request{Workload: w.Name(), Node: node, Item: x.item, Function: history.Remove}, true
		}
	}
	return history.Request{}, false
}

// countLocked counts a node's ephemeral items, or the other items if node is empty.
func (w *Leases) countLocked(node string) int {
	n := 0
	for _, x := range w.mu.open {
		if x.node == node {
			n++
		}
	}
	return n
}

// ownerLocked picks an owner for a dependent item, or returns "".
func (w *Leases) ownerLocked(random *rand.Rand) string {
	if len(w.mu.open) == 0 {
		return ""
	}
	if x := w.mu.open[random.IntN(len(w.mu.open))]; x.inserted && x.leases {
		return x.item
	}
	return ""
}

func drawLease(random *rand.Rand) time.Duration {
	if random.IntN(longShare) == 0 {
		return longLease
	}
	return leaseStep * time.Duration(1+random.IntN(leaseSteps))
}

// Run performs the operation, and abandons an item that has expired or whose state is unknown.
func (w *Leases) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	if request.Function == history.Remove && kind == history.OK || answer.Code == history.NotFound {
		w.mu.ephemerals = slices.DeleteFunc(w.mu.ephemerals, func(x *leased) bool { return x.item == request.Item })
	}
	x, ok := w.mu.byItem[request.Item]
	if !ok {
		return kind, answer
	}
	if request.Function == history.Insert {
		x.inserted = kind == history.OK
	}
	if x.inserted && answer.Code == history.NotFound {
		x.missed++
	}
	if kind == history.Info || request.Function == history.Insert && !x.inserted || x.missed == maxMisses {
		delete(w.mu.byItem, x.item)
		w.mu.open = slices.DeleteFunc(w.mu.open, func(other *leased) bool { return other == x })
	}
	return kind, answer
}

// Check runs the item checker on the items that cannot expire.
func (w *Leases) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Items(checker.Lasting(calls), dumps)
}

// Judge checks when items expired.
func (w *Leases) Judge(events []history.Event, all, own []history.Call) []checker.Finding {
	return checker.Leases(events, all, own)
}

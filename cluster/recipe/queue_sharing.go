package recipe

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// roster divides the available tasks among the nodes on which Work runs. Otherwise the Raft leader, which sees each task
// first, would win every race.
//
// A hash of each task ranks the nodes, weighted by their workers. The task is meant for the first node that does not
// already have enough earlier tasks for two claims. All nodes compute about the same division, so their claims rarely
// collide, and a slow node holds back a bounded number of tasks. The others take those after a time that grows with
// their rank.
type roster struct {
	// source is nil until Work has listed this node.
	source atomic.Pointer[rosterSource]
	// nodes has the directory as of version. self is the position of this node, or -1.
	nodes   []rosterNode
	version uint64
	self    int
	// passed has the time at which this node first left each task to another, under the task's hash.
	passed map[uint64]time.Time
	// lastClaim is how long the last claim took, and lost counts the races that were lost in a row.
	lastClaim time.Duration
	lost      int
}

// rosterSource is a directory of workers, and the queue's name in it.
type rosterSource struct {
	queuelayout.Directory
	queue string
}

type rosterNode struct {
	queuelayout.Worker
	seed uint64
}

const (
	// minTurn and maxTurn bound how long an idle node waits for each node that ranks before it.
	minTurn, maxTurn = 40 * time.Millisecond, 250 * time.Millisecond
	// maxCountedClaims bounds the search for busy nodes.
	maxCountedClaims = 1024
)

// scramble is the finalizer of SplitMix64.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// hashText returns a hash that is the same in every process.
func hashText(text string, seed uint64) uint64 {
	hash := scramble(seed)
	for i := range len(text) {
		hash = (hash ^ uint64(text[i])) * 0x100000001b3
	}
	return scramble(hash)
}

// distance is lowest for the node that ranks first for a task.
func (n rosterNode) distance(task uint64) float64 {
	return float64(scramble(task^n.seed)>>11) / float64(n.Count)
}

// load reads the workers of a queue.
func (r *roster) load(self string) {
	source := r.source.Load()
	if source == nil {
		return
	}
	if version := source.Version(); version != r.version {
		r.nodes, r.version = nil, version
		for _, w := range queuelayout.WorkersOf(source.Counts(source.queue)) {
			r.nodes = append(r.nodes, rosterNode{w, hashText(w.Node, 0)})
		}
		r.self = slices.IndexFunc(r.nodes, func(n rosterNode) bool { return n.Node == self })
	}
}

// shared reports whether Work runs on this node and on another.
func (r *roster) shared() bool { return len(r.nodes) > 1 && r.self >= 0 }

// passedTask is a task that is meant for another node.
type passedTask struct {
	*offer
	hash uint64
}

// divide returns up to want tasks that are meant for this node, and the other tasks before the last of them.
func (r *roster) divide(offers []offer, want int) (own []*offer, others []passedTask) {
	const slack = 4 // the nodes' trees differ by the claims in flight
	assigned := make([]int, len(r.nodes))
	own, others = make([]*offer, 0, min(want, len(offers))), make([]passedTask, 0, len(offers))
	for k := 0; k < len(offers) && len(own) < want; k++ {
		hash := hashText(offers[k].key(), offers[k].item.Newest()) // a retry may go to another node
		best, least := r.self, r.nodes[r.self].distance(hash)
		for i, n := range r.nodes {
			if d := n.distance(hash); d < least && assigned[i] < 2*min(n.Count, maxBatchTasks)+slack {
				best, least = i, d
			}
		}
		if assigned[best]++; best == r.self {
			own = append(own, &offers[k])
		} else {
			others = append(others, passedTask{offer: &offers[k], hash: hash})
		}
	}
	return own, others
}

// choose is like Queue.available for this node's tasks, and for those that other nodes have not taken in time.
func (r *roster) choose(q *Queue, t *tree.Tree, limit int, accept func(offer) bool) (offers []offer, next time.Time) {
	// Callers of Take compete for the first tasks, so a node that keeps losing moves further back.
	want := limit * min(max(r.lost, 1), spread)
	var own []*offer
	var others []passedTask
	for n := max((want+1)*len(r.nodes), len(r.passed)+2*want); ; n *= 2 {
		offers, next = q.available(t, 0, n, accept)
		if own, others = r.divide(offers, want); len(own) == want || len(offers) < n {
			break
		}
	}
	own, offers = own[max(len(own)-limit, 0):], make([]offer, 0, min(limit, len(offers)))
	now, passed := time.Now(), make(map[uint64]time.Time, len(others))
	turn, busy := maxPassTime, []bool(nil)
	if len(own) == 0 && len(others) > 0 {
		turn, busy = min(max(2*r.lastClaim, minTurn), maxTurn), r.busy(q, t)
	}
	for _, task := range others {
		since := cmp.Or(r.passed[task.hash], now)
		passed[task.hash] = since
		// Even a busy node gets a moment, because it may be claiming for a worker that has just finished.
		if at := since.Add(turn/4 + turn*time.Duration(r.rank(task.hash, busy))); at.After(now) {
			next = sooner(next, at)
		} else {
			offers = append(offers, *task.offer)
		}
	}
	for _, task := range own {
		offers = append(offers, *task)
	}
	r.passed = passed
	return offers[:min(limit, len(offers))], next
}

// rank returns how many nodes come before this one for a task, without the busy ones. busy may be nil.
func (r *roster) rank(task uint64, busy []bool) (rank int) {
	own := r.nodes[r.self].distance(task)
	for i, n := range r.nodes {
		if (busy == nil || !busy[i]) && n.distance(task) < own {
			rank++
		}
	}
	return rank
}

// busy reports for each node whether t shows a claim for each of its workers.
func (r *roster) busy(q *Queue, t *tree.Tree) []bool {
	running, counted := map[string]int{}, 0
	for _, path := range [...]tree.Path{q.taken, q.sequenceTaken} {
		claims, _ := t.Get(path)
		for _, claim := range claims.Children() {
			if counted++; counted > maxCountedClaims {
				break
			}
			running[queuelayout.ClaimOf(claim).Node]++
		}
	}
	busy := make([]bool, len(r.nodes))
	for i, n := range r.nodes {
		busy[i] = running[n.Node] >= n.Count
	}
	return busy
}

// sooner returns the earlier of two times. a may be zero, which means never.
func sooner(a, b time.Time) time.Time {
	if a.IsZero() || b.Before(a) {
		return b
	}
	return a
}

package leases

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// quick is the longest latency at which a write counts as evidence of a leader: it was applied at
// most this long before its response.
const quick = 100 * time.Millisecond

// leaders is the evidence of when the cluster had a leader. Leases do not advance without one.
type leaders struct {
	mu sync.Mutex
	// begins holds the time at which each term's leader was first observed.
	begins map[uint64]time.Duration
	// signs are the response times of quick writes.
	signs []time.Duration
}

// look records the current leader. One that is never observed led for less than the time between
// two quick writes.
func (r *leaders) look(w *world.World) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, peer := range w.Peers {
		n := w.Node(peer.ID)
		if n == nil {
			continue
		}
		status := n.Status()
		if _, known := r.begins[status.Term]; known || status.Role != cluster.RoleLeader {
			continue
		}
		if r.begins == nil {
			r.begins = map[uint64]time.Duration{}
		}
		r.begins[status.Term] = w.Clock()
	}
}

// made records a successful write.
func (r *leaders) made(call, end time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if end-call <= quick {
		r.signs = append(r.signs, end)
	}
}

// close must be called after the last observation.
func (r *leaders) close() { slices.Sort(r.signs) }

// changes bounds the leader changes between from and to: one per observed leader, plus one that is
// not yet observed.
func (r *leaders) changes(from, to time.Duration) int {
	n := 1
	for _, begin := range r.begins {
		if begin >= from && begin <= to {
			n++
		}
	}
	return n
}

// without returns the time between from and to for which there is no evidence of a leader.
func (r *leaders) without(from, to time.Duration) (sum time.Duration) {
	first, _ := slices.BinarySearchFunc(r.signs, from, cmp.Compare[time.Duration])
	last := from
	for _, sign := range append(slices.Clip(r.signs[first:]), to) {
		sign = min(sign, to)
		if gap := sign - last; gap > quick {
			sum += gap + quick
		}
		if last = sign; last == to {
			break
		}
	}
	return sum
}

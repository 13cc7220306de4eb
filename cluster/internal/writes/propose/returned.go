package propose

import (
	"slices"
	"sync"
)

// A follower that applies entries early (package commitnotice) answers its writers before the leader completes their
// group. Those that have already written again must not be waited for by the next group.

// unanswered lists the proposals that were gathered and have no result yet, oldest first.
type unanswered struct {
	mu        sync.Mutex
	proposals []*proposal
}

// add records a proposal. It reports whether the proposal's node has already answered an earlier one,
// which its session's floor shows.
func (u *unanswered) add(next *proposal) (returned bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if next.header.Floor > 0 {
		for _, earlier := range slices.Backward(u.proposals) {
			returned = earlier.header.Session == next.header.Session && earlier.header.Floor > 0 && earlier.header.Sequence < next.header.Floor
			if returned {
				earlier.returned += len(next.commands)
				break
			}
		}
	}
	u.proposals = append(u.proposals, next)
	return returned
}

// remove removes the oldest n proposals, and returns how many of their writers have not written again.
func (u *unanswered) remove(n int) (waiting int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, done := range u.proposals[:n] {
		waiting += len(done.commands) - done.returned
	}
	u.proposals = slices.Delete(u.proposals, 0, n)
	return max(waiting, 0)
}

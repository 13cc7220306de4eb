package recipe

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/tree"
)

// lanes keeps competing nodes from claiming the same tasks. A claim fails as a whole if one of its tasks is
// taken, and all nodes would choose the first tasks. A node that has lost a race therefore divides the first
// tasks into lanes, by the hash of their keys, and for some time claims from one lane that it picks at random.
type lanes struct {
	// rounds is how many more lanes the node picks before it returns to the first tasks. It also returns at the
	// time until.
	rounds int
	until  time.Time
	// lane has the unused keys of the current lane. Their items may be outdated.
	lane []offer
}

const (
	// spread is the largest number of lanes, and so how many tasks a node chooses from for each worker.
	spread = 16
	// laneRounds and laneTime bound the use of lanes after a lost race.
	laneRounds, laneTime = 64, time.Second
)

func (l *lanes) collided() { *l = lanes{rounds: laneRounds, until: time.Now().Add(laneTime)} }

// choose returns up to limit tasks of one lane, or none if the node should take the first tasks. demand is the number
// of the node's calls that have no task.
func (l *lanes) choose(q *Queue, t *tree.Tree, limit, demand int, accept func(offer) bool) (offers []offer) {
	if !time.Now().Before(l.until) {
		*l = lanes{}
	}
	if offers = l.next(q, t, limit, accept); len(offers) > 0 || l.rounds == 0 {
		return offers
	}
	l.rounds--
	demand = min(demand, maxBatchTasks)
	first, _ := q.available(t, spread*demand, accept)
	if len(first) == 0 {
		l.rounds = 0
		return nil
	}
	count := uint32(1) // a power of two, so that the lanes of nodes that see different numbers of tasks overlap least
	for count < spread && int(2*count)*demand <= len(first) {
		count *= 2
	}
	lane := hashKey(first[rand.IntN(len(first))].key()) % count
	l.lane = slices.Clone(slices.DeleteFunc(first, func(o offer) bool { return hashKey(o.key())%count != lane }))
	return l.next(q, t, limit, accept)
}

// next removes up to limit tasks from the current lane that are still available, and returns them.
func (l *lanes) next(q *Queue, t *tree.Tree, limit int, accept func(offer) bool) (offers []offer) {
	for ; len(l.lane) > 0 && len(offers) < limit; l.lane = l.lane[1:] {
		if o, ok := q.current(t, l.lane[0]); ok && accept(o) {
			offers = append(offers, o)
		}
	}
	if len(l.lane) == 0 {
		l.lane = nil // the array keeps finished tasks in memory
	}
	return offers
}

// hashKey returns the same hash on every node.
func hashKey(key string) uint32 { return crc32.ChecksumIEEE([]byte(key)) }

package recipe

import (
	"math/rand/v2"
	"time"

	"example.com/gstate/tree"
)

// lanes keeps competing nodes from claiming the same tasks. A claim fails as a whole if one of its tasks is
// taken, and all nodes would choose the first tasks.
//
// The available tasks are therefore divided into lanes by position, each as wide as a claim. A node that loses a race
// moves to a random lane, and stays there while it wins, so the nodes soon have different lanes without knowing of each
// other. A node returns to the first lane when no other serves it.
type lanes struct {
	// lane is the number of lanes that the node passes over.
	lane int
	// width is the most calls that have had no task at one time since the node left the first lane.
	width int
	// first is the key of the first available task, which the node has passed over in passes claims, from the time since.
	first  string
	passes int
	since  time.Time
}

const (
	// spread is the number of lanes, and so how many tasks a node chooses from for each worker.
	spread = 16
	// maxPasses and maxPassTime bound how long a node passes over the same first task.
	maxPasses, maxPassTime = 8, time.Second
)

func (l *lanes) collided() {
	if l.lane == 0 {
		*l = lanes{since: time.Now()}
	}
	l.lane = 1 + rand.IntN(spread-1)
}

// choose is like Queue.available for the node's lane. demand is the number of the node's calls that have no task.
func (l *lanes) choose(q *Queue, t *tree.Tree, limit, demand int, accept func(offer) bool) (offers []offer, next time.Time) {
	if l.lane > 0 {
		first, _ := q.available(t, 0, 1, accept)
		l.pass(first)
		l.width = max(l.width, min(demand, maxBatchTasks))
	}
	for skip := l.lane * l.width; ; skip /= 2 { // a short queue has narrower lanes
		if offers, next = q.available(t, skip, limit, accept); len(offers) == limit || skip == 0 {
			return offers, next
		}
	}
}

// pass counts a claim that would pass over the first available task, if there is one, or returns to the first lane.
func (l *lanes) pass(first []offer) {
	switch {
	case len(first) == 0, time.Since(l.since) >= maxPassTime:
		l.lane = 0
	case first[0].key() != l.first:
		l.first, l.passes, l.since = first[0].key(), 1, time.Now()
	case l.passes == maxPasses:
		l.lane = 0
	default:
		l.passes++
	}
}

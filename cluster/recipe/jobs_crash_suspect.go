package recipe

import (
	"sync"
	"time"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// A job that kills its process uses a delivery of every job that runs beside it. Their claims expire together, so they
// would meet again until all are dead letters. A node therefore runs only one suspect at a time, of all its queues.

const (
	// suspectDeliveries is high enough that the jobs of an instance that has crashed for another reason stay concurrent.
	suspectDeliveries = 3
	// suspectCheck is how often a suspect looks whether that of another queue has ended.
	suspectCheck = 250 * time.Millisecond
)

// suspect reports whether a task has used several deliveries, of which the last has left no result. Work delays
// each job that fails or is interrupted.
func (q *Queue) suspect(o offer) bool {
	if o.bucket != "" || o.sequence != "" && queuelayout.At(o.item, queuelayout.FieldDue).Exists() {
		return false
	}
	used := queuelayout.At(o.item, queuelayout.FieldDeliveries).Value().Int()
	return used >= min(suspectDeliveries, q.deliveries-q.deliveries/2) && !q.doomed(o)
}

// suspectSlot is a node's permission to run a suspect.
type suspectSlot struct {
	mu sync.Mutex
	// reserved is set while a claim is in flight. Afterwards the slot is occupied for as long as that claim exists.
	reserved bool
	claim    tree.Path
	token    uint64
}

// reserve reports whether the slot was free. If so, the caller must call assign.
func (s *suspectSlot) reserve(node Node) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reserved || s.claim != nil && !deleted(node, s.claim, s.token) {
		return false
	}
	s.reserved = true
	return true
}

// occupied reports whether a suspect runs.
func (s *suspectSlot) occupied(node Node) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.claim != nil && !deleted(node, s.claim, s.token)
}

// assign gives a reserved slot to a claim, or frees it if claim is nil.
func (s *suspectSlot) assign(claim tree.Path, token uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserved, s.claim, s.token = false, claim, token
}

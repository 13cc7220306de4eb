package recipe

import (
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// A job that kills its process uses a delivery of every job that runs beside it. Their claims expire together, so they
// would meet again until all are dead letters. A node therefore runs only one suspect at a time, of all its queues.

const (
	// suspectDeliveries is high enough that the jobs of an instance that has crashed for another reason stay concurrent.
	suspectDeliveries = 3
	// suspectCheck is how often a node checks whether a waiting suspect can start.
	suspectCheck = 250 * time.Millisecond
)

// unreported returns how many of the task's latest deliveries in a row have ended without a result.
func (o offer) unreported() int64 {
	used := queuelayout.At(o.item, queuelayout.FieldDeliveries).Value().Int()
	switch reported := queuelayout.At(o.item, queuelayout.FieldReported); {
	case used == 0, o.bucket != "", o.sequence != "" && withField(queuelayout.FieldDue)(o.item):
		return 0 // only a result delays a task that was delivered
	case reported.Exists():
		return max(used-reported.Value().Int(), 0)
	case withField(queuelayout.FieldReason)(o.item):
		return 0
	}
	return 1 // a first claim stores no count
}

// countUnreported returns the operation by which a claim of the task keeps offer.unreported correct. Each result
// deletes the field again. A first delivery needs none.
func (t *Task) countUnreported(o offer) cluster.Op {
	return cluster.Update(t.parent().Child(t.key), map[string]any{queuelayout.FieldReported: t.deliveries - o.unreported()})
}

// resetUnreported returns the operations that delete the field of countUnreported, if the task has it.
func (t *Task) resetUnreported() []cluster.Op {
	if !t.counted {
		return nil
	}
	return []cluster.Op{cluster.Delete(t.parent().Child(t.key).Child(queuelayout.FieldReported))}
}

// suspect reports whether several deliveries of a task in a row have left no result, or as many as the task has left.
func (q *Queue) suspect(o offer) bool {
	left := q.deliveries - queuelayout.At(o.item, queuelayout.FieldDeliveries).Value().Int()
	return o.unreported() >= min(suspectDeliveries, left) && !q.doomed(o)
}

// suspectSlot is a node's permission to run a suspect.
type suspectSlot struct {
	// created is when the node began to take tasks. The process has not crashed since.
	created time.Time
	members memberHealth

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

package nodehook

import (
	"slices"
	"sync"
)

// maxMilestones bounds the memory of revisions that a node may never reach.
const maxMilestones = 256

// Milestones is the revisions at which the consumer of a watch wants a progress event. It is safe for concurrent
// use. A nil Milestones stays empty.
type Milestones struct {
	added chan struct{}

	mu sync.Mutex
	// pending is sorted.
	pending []uint64
	// finished reports that Finish has been called, and that Next has not returned its revision yet.
	finished bool
}

// NewMilestones returns an empty set.
func NewMilestones() *Milestones { return &Milestones{added: make(chan struct{}, 1)} }

// Add adds a revision, and returns false if too many are pending. It does not block.
func (m *Milestones) Add(revision uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, found := slices.BinarySearch(m.pending, revision)
	if found || len(m.pending) == maxMilestones {
		return found
	}
	m.pending = slices.Insert(m.pending, at, revision)
	m.signal()
	return true
}

// Finish makes the next call of Next return revision 0, so that one more progress event is due. It is for a consumer that
// wants to stop after that event. Unlike Add, it cannot fail, and the Pass of an earlier event does not undo it.
func (m *Milestones) Finish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.finished = true
	m.signal()
}

func (m *Milestones) signal() {
	select {
	case m.added <- struct{}{}:
	default:
	}
}

// Next returns the lowest revision if there is any, and a channel that receives a value after Add or Finish.
func (m *Milestones) Next() (revision uint64, pending bool, added <-chan struct{}) {
	if m == nil {
		return 0, false, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.finished {
		m.finished = false
		return 0, true, m.added
	}
	if len(m.pending) == 0 {
		return 0, false, m.added
	}
	return m.pending[0], true, m.added
}

// Pass removes the revisions up to the given one, which the consumer has been sent.
func (m *Milestones) Pass(revision uint64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pending = slices.DeleteFunc(m.pending, func(pending uint64) bool { return pending <= revision })
}

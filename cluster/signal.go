package cluster

// signal broadcasts the next change of a value. It must be guarded by the same mutex as the value,
// so that a goroutine that reads the value and calls wait under the lock misses no change.
type signal struct {
	// next is closed by fire. It is nil while there are no waiters.
	next chan struct{}
}

// wait returns a channel that is closed at the next change.
func (s *signal) wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// fire wakes all waiters. It does nothing if there are none.
func (s *signal) fire() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

package journal

import "example.com/gstate/cluster/internal/storage/datadir"

// EraseDeleted implements datadir.Eraser. An entry moves to the base before it is deleted, so it can only be
// in the sectors that precede the tail. Those are marked as unused, unless new commits overwrite them first.
func (s *Store) EraseDeleted(step datadir.Step) error {
	if s.file == nil {
		return datadir.EraseDeleted(s.base, step)
	}
	s.mu.Lock()
	next, end := s.mu.head, s.mu.tail+s.capacity()
	s.mu.Unlock()
	for next < end {
		err := step(func() error {
			// A failed write may have damaged sectors that a replay reads, so it counts like a failed commit.
			return s.guard(func() (err error) {
				next, err = s.eraseSome(next, end)
				return err
			})
		})
		if err != nil {
			return err
		}
	}
	return datadir.EraseDeleted(s.base, step)
}

// eraseSome erases the first free sectors at the positions from next up to end, and returns where to continue.
func (s *Store) eraseSome(next, end uint64) (uint64, error) {
	s.appending.Lock()
	defer s.appending.Unlock()
	s.mu.Lock()
	next, err := max(next, s.mu.head), s.mu.err
	s.mu.Unlock()
	if err != nil || next >= end {
		return next, err
	}
	sectors := min(end-next, fillBytes/sectorBytes)
	return next + sectors, s.fail(s.file.erase(next, sectors))
}

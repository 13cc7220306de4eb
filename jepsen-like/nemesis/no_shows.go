package nemesis

import (
	"fmt"
	"time"
)

// NoShowsName is the name of NoShows.
const NoShowsName = "no-shows"

// absent are the members that never come: nobody listens where they are to be found.
var absent = []struct{ id, address string }{{"y", "127.0.0.1:1"}, {"z", "127.0.0.1:2"}}

// NoShows adds members that never come, and ends a node meanwhile: whoever has not caught up
// has no vote, and so the others are a majority. Make one with NewNoShows.
type NoShows struct {
	Kill
	members Members
	// added is how many there were this time.
	added int
}

// NewNoShows returns the nemesis.
func NewNoShows(members Members) *NoShows {
	return &NoShows{Kill: *NewKill(members), members: members}
}

// Name returns NoShowsName.
func (s *NoShows) Name() string { return NoShowsName }

// Lasts returns several periods: longer than any election.
func (s *NoShows) Lasts(period time.Duration) (least, most time.Duration) {
	return 3 * period, 5 * period
}

// Start adds the members, and kills the node.
func (s *NoShows) Start(target Target) (string, error) {
	s.added = 0
	for _, member := range absent {
		if insist(changeTimeout, func() error { return s.members.Add(member.id, member.address) }) {
			s.added++
		}
	}
	return s.Kill.Start(target)
}

// Stop starts the node, and removes the members that never started, now or in the end.
func (s *NoShows) Stop(target Target) (string, error) {
	ended, err := s.Kill.Stop(target)
	s.remove(changeTimeout)
	return effectIf(ended != "" && s.added > 0, fmt.Sprintf("%d never started", s.added)), err
}

func (s *NoShows) remove(timeout time.Duration) {
	for _, member := range absent {
		insist(timeout, func() error { return s.members.Remove(member.id) })
	}
}

// Complete removes them for good.
func (s *NoShows) Complete() error {
	s.remove(completeTimeout)
	return nil
}

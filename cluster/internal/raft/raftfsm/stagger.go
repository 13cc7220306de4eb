package raftfsm

import (
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

// Place is the position of a member among all members, in the order of their IDs.
type Place struct{ Index, Members int }

// PlaceOf returns the place of a member in a configuration.
func PlaceOf(id raft.ServerID, configuration raft.Configuration) Place {
	place := Place{Members: 1}
	for _, server := range configuration.Servers {
		if server.ID != id {
			place.Members++
		}
		if server.ID < id {
			place.Index++
		}
	}
	return place
}

// point is a moment in the log: fsm.State.Index and Bytes, and the time.
type point struct {
	index, bytes uint64
	at           time.Time
}

// stagger moves the snapshots of a member away from those of the other members, which apply the same log and
// would otherwise reach each threshold together. It adds one snapshot, the member's turn, to the interval that follows
// origin. The thresholds then count from that snapshot. See DESIGN.md.
type stagger struct {
	// origin is where the members were last in step. pending says that the turn after it is still to come.
	origin  point
	pending bool
	// last is the last check that found new entries. It is zero until the member has caught up.
	last point
	// alone says that there was no other member at last.
	alone bool
}

// progress returns the part of a snapshot interval that has passed since a point.
func (s *Snapshotter) progress(since point, state fsm.State) float64 {
	entries, bytes := s.Thresholds.at(state, false)
	byBytes := (float64(state.Bytes) - float64(since.bytes) - float64(state.Staged())) / float64(bytes)
	byEntries := (float64(state.Index) - float64(since.index)) / float64(entries)
	return max(byEntries, byBytes, float64(time.Since(since.at))/float64(s.SnapshotAge))
}

// awaitOrigin sets the first origin if it can, and otherwise returns a channel that says when to try again. The
// next check would be too late, because a service may load its data as soon as it is ready.
func (s *Snapshotter) awaitOrigin() <-chan struct{} {
	if s.Place == nil || !s.stagger.last.at.IsZero() {
		return nil
	}
	state, changed, _ := s.Applied.Observe()
	s.trackOrigin(state)
	return changed
}

// trackOrigin sets the origin once the member has caught up, and again if a whole interval has passed in one
// step. All members then take a snapshot at once, whatever their phases were. While the member is alone, the origin
// follows the log. Its turn would otherwise be overdue when another member joins.
func (s *Snapshotter) trackOrigin(state fsm.State) {
	if s.Place == nil || s.Applied.IsBehind() || state.Index == s.stagger.last.index {
		return
	}
	now, alone := point{state.Index, state.Bytes, time.Now()}, s.Place().Members < 2
	if s.stagger.last.at.IsZero() || alone || s.stagger.alone || s.progress(s.stagger.last, state) >= 1 {
		s.stagger.origin, s.stagger.pending = now, !alone
	}
	s.stagger.last, s.stagger.alone = now, alone
}

// untilTurn returns how far the member's turn is, in units of the distance between two members' turns.
// It returns 1 if no turn is pending.
func (s *Snapshotter) untilTurn(state fsm.State) float64 {
	if !s.stagger.pending {
		return 1
	}
	place := s.Place()
	return float64(place.Index+1) - s.progress(s.stagger.origin, state)*float64(place.Members)
}

// turnDue reports whether the member's turn has come. A full disk has no space for an additional snapshot.
func (s *Snapshotter) turnDue(state fsm.State) bool { return s.untilTurn(state) <= 0 && !s.DiskFull() }

// isTurn reports whether a snapshot of state serves as the member's turn, which it does unless it is nearer to the turn before.
func (s *Snapshotter) isTurn(state fsm.State) bool { return s.untilTurn(state) < 0.5 }

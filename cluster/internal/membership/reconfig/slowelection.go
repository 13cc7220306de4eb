package reconfig

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
)

// If no quorum stores its votes within the election timeout, a necessary transfer gives one election more
// time. The leader measures how long the votes will take, and announces that to the voters. The successor then
// waits that long for its votes, and the others do not campaign meanwhile. If the disks have become slower and
// that time is not enough, each voter keeps an election timeout that suits the disks until there is a leader.

const (
	// slowestFlushTimeouts is the flush time, in election timeouts, from which a voter takes no part in such an
	// election. If the election failed, Raft could never elect a leader on those disks by itself.
	slowestFlushTimeouts = 2
	// electionWrites is how many writes can follow each other: the successor's vote, another's, and a pending entry.
	electionWrites = 2*voteWrites + 1
	// spareTimeouts is the margin of an election, in election timeouts.
	spareTimeouts = 2
	// longestElectionTimeouts bounds an announcement, because a successor that dies is replaced only after it.
	longestElectionTimeouts = electionWrites*slowestFlushTimeouts + spareTimeouts
)

// retrySlowly follows the failure of an ordinary transfer, and returns that failure unless more time would help.
// It transfers leadership to the candidate with the fastest writes, without the votes of the members in avoid.
// worthwhile decides whether that successor justifies an election of the given duration.
func (m *Manager) retrySlowly(ctx context.Context, failure error, candidates, avoid []string, worthwhile func(successor string, election time.Duration) bool) error {
	leading, cancel := m.Leaders.WhileLeader(ctx, m.Self)
	defer cancel()
	polling, cancel := context.WithTimeout(leading, (slowestFlushTimeouts+1)*m.ElectionTimeout)
	defer cancel()
	voters := slices.DeleteFunc(m.Members.Voters(), func(id string) bool { return slices.Contains(avoid, id) })
	s := m.takeSample(polling, voters, timingRequest{Fresh: true})
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(id string) bool {
		return id == m.Self || s.commit(id) >= never || s.quorum(id, electionWrites) <= m.ElectionTimeout
	})
	if len(candidates) == 0 {
		return failure
	}
	successor := slices.MinFunc(candidates, func(a, b string) int {
		return cmp.Or(cmp.Compare(s.write(a), s.write(b)), cmp.Compare(s.members[a].Flush, s.members[b].Flush))
	})
	election := s.quorum(successor, electionWrites)
	if !worthwhile(successor, election) {
		return failure
	}
	election += spareTimeouts * m.ElectionTimeout
	storing, cancel := context.WithTimeout(leading, election)
	defer cancel()
	if err := m.canStore(storing, successor, m.Raft.LastIndex()); err != nil {
		return err
	}
	announce := func(ctx context.Context, id string) error {
		return m.Peers.CallNumbers(ctx, id, peer.KindSlowElection, peer.EncodeNumbers(uint64(election.Milliseconds()), peer.Flag(id == successor)))
	}
	voters = m.Members.Voters()
	failures, err := peer.All(leading, m.Peers, voters, announce)
	for i := range failures {
		if _, counted := s.members[voters[i]]; counted {
			err = cmp.Or(err, failures[i])
		}
	}
	if err != nil {
		return fmt.Errorf("announcing the election of %q: %w", successor, err)
	}
	return m.yieldWithin(ctx, successor, election)
}

// ServeSlowElection prepares this node for the election that its leader announces.
func (m *Manager) ServeSlowElection(_ context.Context, from string, request []byte) ([]byte, error) {
	var milliseconds, candidate uint64
	if err := peer.DecodeNumbers(request, &milliseconds, &candidate); err != nil {
		return nil, err
	}
	if leader, _, _ := m.Leaders.Current(); leader != from && leader != "" {
		return nil, fmt.Errorf("%q is not this member's leader", from)
	}
	if candidate == 1 {
		m.prepareToLead(nil)
	}
	milliseconds = min(milliseconds, uint64(longestElectionTimeouts*m.ElectionTimeout.Milliseconds()))
	return nil, m.ExpectElection(time.Duration(milliseconds)*time.Millisecond, candidate == 1, m.electionTime)
}

// electionTime returns how long this node's election would take on the voters' disks. It returns 0 if the
// election timeout is enough, or if no quorum responds. It blocks for several election timeouts at most.
func (m *Manager) electionTime(ctx context.Context) time.Duration {
	// The other voters time a write at about the same moment, so their responses are current.
	if _, err := m.Disk.TimeWrite(ctx, slowestFlushTimeouts*m.ElectionTimeout); err != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, m.HeartbeatTimeout)
	defer cancel()
	s := m.poll(ctx, m.Members.Voters(), timingRequest{})
	if vote := s.quorum(m.Self, voteWrites); vote <= m.ElectionTimeout || vote >= never {
		return 0
	}
	return min(s.quorum(m.Self, electionWrites)+spareTimeouts*m.ElectionTimeout, longestElectionTimeouts*m.ElectionTimeout)
}

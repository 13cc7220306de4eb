package raftnet

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// pace determines the size of the next request of a catch-up, from the last one.
//
// Heartbeats can queue behind a request, and on a shared uplink so can those to all other members. The leader
// steps down when a quorum has not responded for half of the heartbeat timeout.
type pace struct {
	// blocked is the longest time for which the last request can have blocked the link. allowed is the limit for the next.
	blocked, allowed time.Duration
	// roundTrip is the next value of backlog.roundTrip.
	roundTrip time.Duration
	// minBytes is the least size up to which the next request is filled.
	minBytes int
}

// minPacedBytes is the largest pace.minBytes, and takes about 50 ms at 10 Mbit/s. Requests need a minimum because the idle gaps
// of a distant quorum exceed pace.allowed. A slow disk therefore looks like a blocked link there, however small the requests get.
const minPacedBytes = 64 << 10

// paceAfter returns the pace after a member has stored message, which was sent at the given time while the log
// ended at index end. It may take a round trip to that member.
//
// The request cannot have blocked the link for longer than it took, or than the quorum was without a response.
// The second bound keeps a slow disk, TCP's window and a slow link that only this member uses from counting.
func (t *Transport) paceAfter(id raft.ServerID, target raft.ServerAddress, message *raft.AppendEntriesRequest, end uint64, sent time.Time) pace {
	timeout, took, gap := t.opt.HeartbeatTimeout, time.Since(sent), t.quorumGap(sent)
	if t.quorumNeeds(id) {
		return pace{blocked: min(took, gap), allowed: timeout / 3} // the response to each request renews the lease
	}
	// The member's distance delays no other member, and smaller requests would not shorten it.
	roundTrip := t.backlogIn(message.Term, id).roundTrip
	if roundTrip == 0 && message.PrevLogEntry+uint64(len(message.Entries)) < end {
		switch usual := t.peers.usualRoundTrip(id); {
		case usual <= took && took-usual <= timeout/20: // the request confirms that the member has not moved
			roundTrip = usual
		case took > timeout/20:
			roundTrip = t.measureRoundTrip(id, target, message)
		}
	}
	// Raft pauses for up to a fifth of the timeout after each heartbeat, and the next one needs its round trip.
	// The rest of the lease, less a margin, is for the request.
	allowed := max(timeout/2-timeout/5-timeout/50-t.QuorumRoundTrip(), timeout/10)
	blocked := min(took-roundTrip, gap)
	// On a very slow link, minPacedBytes would take longer than the lease.
	minBytes := min(bytesWithin(timeout/3, batchSize(message.Entries...), blocked), minPacedBytes)
	return pace{blocked: blocked, allowed: allowed, roundTrip: roundTrip, minBytes: minBytes}
}

// measureRoundTrip sends a heartbeat between two requests, and returns its duration, or 0 if it fails. Raft's own
// heartbeats do not show the distance of a member that is new or has moved: they wait for a dial, or behind a request.
func (t *Transport) measureRoundTrip(id raft.ServerID, target raft.ServerAddress, last *raft.AppendEntriesRequest) time.Duration {
	heartbeat, sent := raft.AppendEntriesRequest{RPCHeader: last.RPCHeader, Term: last.Term}, time.Now()
	if t.NetworkTransport.AppendEntries(id, target, &heartbeat, new(raft.AppendEntriesResponse)) != nil {
		return 0
	}
	return max(time.Since(sent), 1)
}

// quorumGap returns the longest time without a response, since the given time, in the quorum that has responded best.
func (t *Transport) quorumGap(since time.Time) time.Duration {
	voters := t.opt.Members.Voters()
	if len(voters) == 0 {
		return 0
	}
	gaps := make([]time.Duration, len(voters))
	for i, voter := range voters {
		if voter != t.opt.Self {
			gaps[i] = t.peers.longestGap(raft.ServerID(voter), since)
		}
	}
	slices.Sort(gaps)
	return gaps[len(voters)/2]
}

// quorumNeeds reports whether the voters that respond and are ahead of a member are fewer than a quorum.
func (t *Transport) quorumNeeds(id raft.ServerID) bool {
	_, stored := t.Progress(string(id))
	voters, ahead := t.opt.Members.Voters(), 0
	for _, voter := range voters {
		responded, index := t.Progress(voter)
		if voter == t.opt.Self || index > stored && time.Since(responded) < t.opt.HeartbeatTimeout/2 {
			ahead++
		}
	}
	return ahead <= len(voters)/2
}

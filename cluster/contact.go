package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// contacts tracks each member's last contact and match index, from the responses to Raft's RPCs. A
// leader sends RPCs continuously, and a node without a leader sends them in each election.
type contacts struct {
	log hclog.Logger
	// patience is how long a member may be unreachable before that is logged, so that a quick
	// restart causes no warning.
	patience time.Duration

	mu struct {
		sync.Mutex
		of map[raft.ServerID]*contact
		// stored fires when a member reports its log index.
		stored signal
	}
}

// contact is the last known state of one member.
type contact struct {
	// answered is the time of the last response, or zero.
	answered time.Time
	// index is the last log index that the member reported.
	index uint64
	// failing is when the member became unreachable, or zero if it is reachable. tried is the time
	// of the last failed RPC. told is set once the failure has been logged.
	failing, tried time.Time
	told           bool
}

// forgotten is how long after the last failed RPC a failure is stale, because this node has stopped
// sending RPCs under another leader. It must exceed the duration of one RPC.
const forgotten = 3 * raftIOTimeout

// note records the outcome of an RPC to a member. index is 0 if the RPC did not reveal one.
func (c *contacts) note(id raft.ServerID, index uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.of == nil {
		c.mu.of = make(map[raft.ServerID]*contact)
	}
	member := c.mu.of[id]
	if member == nil {
		member = new(contact)
		c.mu.of[id] = member
	}
	if time.Since(member.tried) > forgotten {
		member.failing, member.told = time.Time{}, false
	}
	if err != nil {
		c.missed(id, member, err)
		return
	}
	if member.told {
		c.log.Info("member is reachable again", "member", string(id), "after", time.Since(member.failing).Round(time.Millisecond))
	}
	member.answered, member.failing, member.told = time.Now(), time.Time{}, false
	if index > 0 {
		member.index = index
		c.mu.stored.fire()
	}
}

// missed records a failed RPC, and logs a warning once per outage.
func (c *contacts) missed(id raft.ServerID, member *contact, err error) {
	member.tried = time.Now()
	if member.failing.IsZero() {
		member.failing = member.tried
	}
	if !member.told && time.Since(member.failing) >= c.patience {
		member.told = true
		c.log.Warn("member is unreachable", "member", string(id), "error", err)
	}
}

// lastEntry returns a member's match index after an AppendEntries RPC: exact if the RPC succeeded,
// and otherwise an upper bound. The member's log may be longer, with entries from a former leader.
// The result is 0 for a heartbeat.
func lastEntry(message *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) uint64 {
	if answer.Success {
		return message.PrevLogEntry + uint64(len(message.Entries))
	}
	return min(answer.LastLog, max(message.PrevLogEntry, 1)-1)
}

// of returns the time of a member's last response and its last reported index, or zero values.
func (c *contacts) of(id string) (answered time.Time, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if member := c.mu.of[raft.ServerID(id)]; member != nil {
		return member.answered, member.index
	}
	return time.Time{}, 0
}

// await waits until a member reports that its log has reached index, or ctx is done.
func (c *contacts) await(ctx context.Context, id string, index uint64) error {
	for ctx.Err() == nil {
		c.mu.Lock()
		stored := c.mu.stored.wait()
		c.mu.Unlock()
		if _, last := c.of(id); last >= index {
			return nil
		}
		select {
		case <-stored:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// contacts is what the answers of the other members to the engine tell of them. A
// leader asks all the time, and a member without a leader with each election.
type contacts struct {
	log hclog.Logger
	// patience is how long a member may be out of reach before that is logged:
	// one that is only started again is not worth a line.
	patience time.Duration

	mu struct {
		sync.Mutex
		of map[raft.ServerID]*contact
		// stored fires when a member has told of its log.
		stored signal
	}
}

// contact is what is known of one member.
type contact struct {
	// answered is when it has answered last, zero if it never has.
	answered time.Time
	// index is that of the last entry which the member has said to have.
	index uint64
	// failing is since when it cannot be reached, zero while it can, and tried when
	// that was found last; told says that it was logged.
	failing, tried time.Time
	told           bool
}

// forgotten is how long after the last attempt a failure means nothing any more: this
// node has stopped to ask, since another leads. It is longer than one attempt.
const forgotten = 3 * raftIOTimeout

// note takes the outcome of a message to a member. An index of 0 tells nothing of
// its log.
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

// missed notes that a member cannot be reached.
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

// lastEntry returns how far a member has the leader's log after a message which it has
// answered: exactly if it has taken it, and else at most. Its own log may be longer, with
// entries of a former leader. A heartbeat tells nothing, which is 0.
func lastEntry(message *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) uint64 {
	if answer.Success {
		return message.PrevLogEntry + uint64(len(message.Entries))
	}
	return min(answer.LastLog, max(message.PrevLogEntry, 1)-1)
}

// of returns when a member has answered last, and its last entry then. Both are zero if
// it never has.
func (c *contacts) of(id string) (answered time.Time, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if member := c.mu.of[raft.ServerID(id)]; member != nil {
		return member.answered, member.index
	}
	return time.Time{}, 0
}

// await waits until a member has said that its log reaches an index, or ctx ends.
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

package leadertask

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

// Members compare their states through checkpoints (fsm/checkpoint.go). The leader
// collects the voters' digests for the last checkpoint, and logs the one that a
// quorum agrees on, which also starts the next checkpoint. A member that differs
// stops, even the leader. If no quorum agrees, the correct state is unknown: the
// leader logs an error and all members continue.

// Checker proposes checkpoints on the leader, and reports this node's last one.
type Checker struct {
	component.Env
	Propose propose.Func
}

// checkpointInterval is the interval between checkpoints while entries are being applied.
const checkpointInterval = 10 * time.Second

// Run periodically proposes checkpoints while this node is the leader.
func (c *Checker) Run(ctx context.Context) {
	c.Leaders.Every(ctx, checkpointInterval, c.makeCheckpoint)
}

// makeCheckpoint proposes a checkpoint, unless the current state has already been compared.
func (c *Checker) makeCheckpoint(ctx context.Context) {
	state := c.Applied.State()
	if state.Compared || state.Level < protocol.MinLevel {
		return
	}
	agreed := c.agreedCheckpoint(ctx, state.Checkpoint.Index)
	_, _ = c.Propose(ctx, [][]byte{protocol.EncodeCheckpoint(agreed)}) // retried at the next interval
}

// agreedCheckpoint polls the voters, and returns the checkpoint at index on which a quorum agrees,
// or the zero Checkpoint.
func (c *Checker) agreedCheckpoint(ctx context.Context, index uint64) protocol.Checkpoint {
	if index == 0 {
		return protocol.Checkpoint{}
	}
	voters := c.Members.Voters()
	noted, err := peer.All(ctx, c.Peers, voters, c.fetchCheckpoint)
	if err != nil {
		return protocol.Checkpoint{}
	}
	agreed, differ := agreement(noted, index)
	if differ && agreed.Index == 0 {
		c.Log.Error("members have diverged, and no quorum agrees on one state", "entry", index, "members", voters, "checkpoints", fmt.Sprint(noted))
	}
	return agreed
}

// agreement returns the checkpoint at index that a majority of noted share, or the zero Checkpoint.
// differ reports whether any two checkpoints at index differ.
func agreement(noted []protocol.Checkpoint, index uint64) (agreed protocol.Checkpoint, differ bool) {
	votes := make(map[protocol.Checkpoint]int)
	for _, checkpoint := range noted {
		if checkpoint.Index != index {
			continue
		}
		if votes[checkpoint]++; votes[checkpoint] > len(noted)/2 {
			agreed = checkpoint
		}
	}
	return agreed, len(votes) > 1
}

// fetchCheckpoint returns a member's last checkpoint, or the zero Checkpoint if the RPC fails.
func (c *Checker) fetchCheckpoint(ctx context.Context, id string) protocol.Checkpoint {
	response, err := c.Peers.Call(ctx, id, peer.KindCheckpoint, nil)
	if err != nil {
		return protocol.Checkpoint{}
	}
	if checkpoint, err := protocol.DecodeCheckpoint(response); err == nil {
		return checkpoint
	}
	return protocol.Checkpoint{}
}

// Serve responds with this node's last checkpoint.
func (c *Checker) Serve(context.Context, string, []byte) ([]byte, error) {
	return protocol.AppendCheckpoint(nil, c.Applied.State().Checkpoint), nil
}

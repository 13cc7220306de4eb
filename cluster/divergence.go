package cluster

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/fsm"
)

// Members compare their states through checkpoints (fsm/checkpoint.go). The leader
// collects the voters' digests for the last checkpoint, and logs the one that a
// quorum agrees on, which also starts the next checkpoint. A member that differs
// stops, even the leader. If no quorum agrees, the correct state is unknown: the
// leader logs an error and all members continue.

// checkpointInterval is the interval between checkpoints while entries are being applied.
const checkpointInterval = 10 * time.Second

// checkpointLoop periodically proposes checkpoints while this node is the leader.
func (n *Node) checkpointLoop(ctx context.Context) {
	pause := time.NewTicker(checkpointInterval)
	defer pause.Stop()
	for {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return
		}
		if leader, own, _ := n.leadership.current(); own.term > 0 && leader == n.cfg.ID {
			n.makeCheckpoint(ctx)
		}
	}
}

// makeCheckpoint proposes a checkpoint, unless the current state has already been compared.
func (n *Node) makeCheckpoint(ctx context.Context) {
	state := n.applied.State()
	if state.Compared || state.Level < fsm.KindCheckpoint.Level() {
		return
	}
	ctx, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	agreed := n.agreedCheckpoint(ctx, state.Checkpoint.Index)
	_, _ = n.proposer.propose(ctx, [][]byte{fsm.EncodeCheckpoint(agreed)}) // retried at the next interval
}

// agreedCheckpoint polls the voters, and returns the checkpoint at index on which a quorum agrees,
// or the zero Checkpoint.
func (n *Node) agreedCheckpoint(ctx context.Context, index uint64) fsm.Checkpoint {
	if index == 0 {
		return fsm.Checkpoint{}
	}
	voters := n.members.voters()
	noted, err := askEach(ctx, n, voters, n.fetchCheckpoint)
	if err != nil {
		return fsm.Checkpoint{}
	}
	agreed, differ := agreement(noted, index)
	if differ && agreed.Index == 0 {
		n.log.Error("members have diverged, and no quorum agrees on one state", "entry", index, "members", voters, "checkpoints", fmt.Sprint(noted))
	}
	return agreed
}

// agreement returns the checkpoint at index that a majority of noted share, or the zero Checkpoint.
// differ reports whether any two checkpoints at index differ.
func agreement(noted []fsm.Checkpoint, index uint64) (agreed fsm.Checkpoint, differ bool) {
	votes := make(map[fsm.Checkpoint]int)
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
func (n *Node) fetchCheckpoint(ctx context.Context, id string) fsm.Checkpoint {
	response, err := n.transport.Call(ctx, id, kindCheckpoint, nil)
	if err != nil {
		return fsm.Checkpoint{}
	}
	checkpoint, err := fsm.DecodeCheckpoint(response)
	if err != nil {
		return fsm.Checkpoint{}
	}
	return checkpoint
}

// serveCheckpoint responds with this node's last checkpoint.
func (n *Node) serveCheckpoint(context.Context, string, []byte) ([]byte, error) {
	return fsm.AppendCheckpoint(nil, n.applied.State().Checkpoint), nil
}

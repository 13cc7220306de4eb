package fsm

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// checkpointLog returns an entry with a checkpoint command.
func checkpointLog(index uint64, expected protocol.Checkpoint) *raft.Log {
	return commandLog(index, protocol.EncodeCheckpoint(expected))
}

// withCheckpoints adds a checkpoint command to every entry. Like the leader's, each carries the digest of
// the previous checkpoint.
func withCheckpoints(t *testing.T, logs []*raft.Log) []*raft.Log {
	t.Helper()
	m, with := New(nil), []*raft.Log{commandLog(0, protocol.EncodeRaise(1))}
	m.Apply(with[0])
	for i, log := range logs {
		if log.Type == raft.LogCommand {
			commands, err := protocol.DecodeEntry(log.Data)
			if err != nil {
				t.Fatal(err)
			}
			commands = slices.Insert(commands, i%(len(commands)+1), protocol.EncodeCheckpoint(m.State().Checkpoint))
			log = commandLog(log.Index, commands...)
		}
		m.Apply(log)
		with = append(with, log)
	}
	return with
}

// Replicas must agree regardless of batching and snapshots. The replay fails if one stops.
func TestHealthyReplicasNeverDiverge(t *testing.T) {
	for seed := range uint64(tier.Pick(6, 30)) {
		logs := withCheckpoints(t, planLogs(t, randomPlan(seed, 1500), everything))
		one := New(nil)
		want := replay(t, one, logs, 1)
		for _, size := range []int{0, 2, 7} {
			m := New(nil)
			replay(t, m, logs, size).mustEqual(t, want, fmt.Sprintf("batches of %d", size))
			if got := m.State().Checkpoint; got != one.State().Checkpoint || got.Index == 0 {
				t.Errorf("the last checkpoint is %+v, want %+v", got, one.State().Checkpoint)
			}
		}
		for prefix := 0; prefix <= len(logs); prefix += 1 + len(logs)/20 {
			throughSnapshot(t, logs, prefix).mustEqual(t, want, fmt.Sprintf("snapshot after %d entries", prefix))
		}
	}
}

// The digest must not change, because members of different releases compare it.
func TestCheckpointDigestIsStable(t *testing.T) {
	m := smallMachine(t)
	applied(t, m, commandLog(4, openCommand(), protocol.EncodeRaise(1), protocol.EncodeTick(250)))
	applied(t, m, checkpointLog(5, protocol.Checkpoint{}))
	if got, want := m.State().Checkpoint.Digest.String(), "127468fae6c7a7528c65423bf155c1c2"; got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}

func TestDivergedReplicaStopsAtTheNextCheckpoint(t *testing.T) {
	write := func(value string) []byte {
		return applyCommand(protocol.Header{Session: 2 * protocol.SessionsPerEntry, Sequence: 1, Floor: 1}, nil, []protocol.Operation{set(t, "n", value)})
	}
	differ := map[string][][]byte{
		"not at all":   {write("1")},
		"in the tree":  {write("2")},
		"in a session": {write("1"), openCommand()},
		"in the clock": {write("1"), protocol.EncodeTick(1)},
	}
	for name, own := range differ {
		t.Run(name, func(t *testing.T) {
			reference, replica := raised(t, New(nil)), raised(t, New(nil))
			for _, m := range []*Machine{reference, replica} {
				opened(t, m, 2)
			}
			applied(t, reference, commandLog(2, write("1")))
			applied(t, replica, commandLog(2, own...))
			for _, m := range []*Machine{reference, replica} {
				applied(t, m, checkpointLog(3, protocol.Checkpoint{}))
			}
			applied(t, reference, checkpointLog(4, reference.State().Checkpoint))
			last := reference.State()
			if !last.Compared {
				t.Error("nothing has changed, and the state does not count as compared")
			}
			replica.Apply(checkpointLog(4, protocol.Checkpoint{Index: 3, Digest: last.Checkpoint.Digest}))
			stopped, ok := errors.AsType[*DivergedError](replica.State().Err)
			if ok != (name != "not at all") || ok && (stopped.Own.Index != 3 || stopped.Agreed != last.Checkpoint.Digest) {
				t.Errorf("stopped with %v", replica.State().Err)
			}
		})
	}
}

// A replica that skipped a checkpoint by installing a snapshot has nothing to compare.
func TestSkippedCheckpointIsNotCompared(t *testing.T) {
	m := raised(t, New(nil))
	applied(t, m, checkpointLog(2, protocol.Checkpoint{}))
	m = restored(t, persist(t, m))
	applied(t, m, checkpointLog(3, protocol.Checkpoint{Index: 2, Digest: tree.Digest{1}}))
	if state := m.State(); state.Compared || state.Checkpoint.Index != 3 {
		t.Errorf("%+v, compared: %v", state.Checkpoint, state.Compared)
	}
}

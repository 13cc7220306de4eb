package leadertask_test

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

func TestLeaderProposesTheCheckpointOfAQuorum(t *testing.T) {
	x, y, old := fsm.Checkpoint{Index: 5, Digest: tree.Digest{1}}, fsm.Checkpoint{Index: 5, Digest: tree.Digest{2}}, fsm.Checkpoint{Index: 3}
	type voters = map[string]fsm.Checkpoint // a missing voter is down
	for _, c := range []struct {
		name     string
		state    fsm.State
		voters   voters
		want     []fsm.Checkpoint
		diverged bool
	}{
		{"leader is outvoted", fsm.State{Level: fsm.MinLevel}, voters{"a": x, "b": y, "c": y}, []fsm.Checkpoint{y}, false},
		{"one is down", fsm.State{Level: fsm.MinLevel}, voters{"a": x, "b": x}, []fsm.Checkpoint{x}, false},
		{"a quorum lags", fsm.State{Level: fsm.MinLevel}, voters{"a": x, "b": old, "c": old}, []fsm.Checkpoint{{}}, false},
		{"no quorum agrees", fsm.State{Level: fsm.MinLevel}, voters{"a": x, "b": y}, []fsm.Checkpoint{{}}, true},
		{"already compared", fsm.State{Level: fsm.MinLevel, Compared: true}, nil, nil, false},
		{"level 0", fsm.State{}, nil, nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a", "a", "b", "c")
			c.state.Tree, c.state.Settings, c.state.Checkpoint = tree.New(), tree.New(), x
			n.Applied.Publish(c.state)
			n.Script[peer.KindCheckpoint] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if last, up := c.voters[id]; up {
					return fsm.AppendCheckpoint(nil, last), nil
				}
				return nil, syscall.ECONNREFUSED
			}
			var proposed []fsm.Checkpoint
			var log bytes.Buffer
			env := n.Env
			env.Log = hclog.New(&hclog.LoggerOptions{Output: &log})
			n.Tasks.Go((&leadertask.Checker{
				Env: env,
				Propose: func(_ context.Context, commands [][]byte) (propose.Result, error) {
					command, err := fsm.DecodeCommand(commands[0])
					proposed = append(proposed, command.Agreed)
					return propose.Result{}, err
				},
			}).Run)
			n.Elect("a")
			time.Sleep(15 * time.Second)
			if n.Tasks.Stop(); !slices.Equal(proposed, c.want) || strings.Contains(log.String(), "[ERROR]") != c.diverged {
				t.Errorf("%s: proposed %v, want %v; log: %s", c.name, proposed, c.want, &log)
			}
		})
	}
}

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
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestLeaderProposesTheCheckpointOfAQuorum(t *testing.T) {
	x, y, old := protocol.Checkpoint{Index: 5, Digest: tree.Digest{1}}, protocol.Checkpoint{Index: 5, Digest: tree.Digest{2}}, protocol.Checkpoint{Index: 3}
	type voters = map[string]protocol.Checkpoint // a missing voter is down
	for _, c := range []struct {
		name     string
		state    fsm.State
		voters   voters
		want     []protocol.Checkpoint
		diverged bool
	}{
		{"leader is outvoted", fsm.State{Level: protocol.MinLevel}, voters{"a": x, "b": y, "c": y}, []protocol.Checkpoint{y}, false},
		{"one is down", fsm.State{Level: protocol.MinLevel}, voters{"a": x, "b": x}, []protocol.Checkpoint{x}, false},
		{"a quorum lags", fsm.State{Level: protocol.MinLevel}, voters{"a": x, "b": old, "c": old}, []protocol.Checkpoint{{}}, false},
		{"no quorum agrees", fsm.State{Level: protocol.MinLevel}, voters{"a": x, "b": y}, []protocol.Checkpoint{{}}, true},
		{"already compared", fsm.State{Level: protocol.MinLevel, Compared: true}, nil, nil, false},
		{"level 0", fsm.State{}, nil, nil, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a", "a", "b", "c")
			c.state.Tree, c.state.Settings, c.state.Checkpoint = tree.New(), tree.New(), x
			n.Applied.Publish(c.state)
			n.Script[peer.KindCheckpoint] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if last, up := c.voters[id]; up {
					return protocol.AppendCheckpoint(nil, last), nil
				}
				return nil, syscall.ECONNREFUSED
			}
			var proposed []protocol.Checkpoint
			var log bytes.Buffer
			env := n.Env
			env.Log = hclog.New(&hclog.LoggerOptions{Output: &log})
			n.Tasks.Go((&leadertask.Checker{
				Env: env,
				Propose: func(_ context.Context, commands [][]byte) (propose.Result, error) {
					command, err := protocol.DecodeCommand(commands[0])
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

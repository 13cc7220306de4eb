package sim

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"time"

	outside "example.com/gstate/jepsen-like/client"
)

// joinWait is how long Start waits for a joining node. After that the start continues in the
// background, because the cluster may have no leader.
const joinWait = time.Second

// joining is the start of a joining node. ended is closed when it has finished.
type joining struct {
	giveUp context.CancelFunc
	ended  chan struct{}
}

// admit starts a joining node and waits for at most joinWait. The start continues until it finishes
// or the node is killed.
func (f *fleet) admit(id string) error {
	ctx, giveUp := context.WithCancel(f.t.Context())
	start := &joining{giveUp, make(chan struct{})}
	f.state.Lock()
	f.state.members.joining[id] = start
	f.state.Unlock()
	f.serving.Go(func() {
		defer close(start.ended)
		defer giveUp()
		if err := f.begin(ctx, id); err != nil {
			f.crashed(id, err)
		}
	})
	select {
	case <-start.ended:
	case <-time.After(joinWait):
	}
	return nil
}

// isJoining reports whether a node's start is still in progress.
func (f *fleet) isJoining(id string) bool {
	start := f.joining(id)
	if start == nil {
		return false
	}
	select {
	case <-start.ended:
		return false
	default:
		return true
	}
}

// endJoining cancels a node's start if it is still in progress.
func (f *fleet) endJoining(id string) {
	if start := f.joining(id); start != nil {
		start.giveUp()
		<-start.ended
	}
}

func (f *fleet) joining(id string) *joining {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.members.joining[id]
}

// This also holds if the node replaces a voter, and it can be killed meanwhile.
func TestJoiningNodeWaitsForLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet, clients *http.Client) {
		operator := f.operator(clients.Transport)
		for _, step := range []error{
			f.Dismiss("c"), operator.Remove("c"), f.Kill("b"),
			f.Join("c"), f.Join("d"), f.Kill("d"), f.Start("b"),
		} {
			if step != nil {
				t.Fatal(step)
			}
		}
		time.Sleep(10 * time.Second)
		if !f.Running("c") || f.Running("d") {
			t.Errorf("running: c %v, d %v", f.Running("c"), f.Running("d"))
		}
		if err := operator.Promote("c"); err != nil {
			t.Error(err)
		}
		voters, err := outside.New(f.Addresses(), clients.Transport).Voters(t.Context(), "a")
		if err != nil || !slices.Equal(voters, f.IDs()) {
			t.Errorf("voters %q, %v", voters, err)
		}
		if crashes := f.Crashes(); len(crashes) > 0 {
			t.Errorf("crashes %v", crashes)
		}
	})
}

package peer_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
)

var errDown = errors.New("down")

// ask behaves as the member's ID says.
func ask(ctx context.Context, id string) error {
	switch id {
	case "down":
		return errDown
	case "hung":
		<-ctx.Done()
	case "slow":
		time.Sleep(time.Millisecond)
	}
	return ctx.Err()
}

func TestAllReturnsEveryResultInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, members := peertest.New(t, "a"), []string{"hung", "slow", "down"}
		if got, err := peer.All(t.Context(), n.Peers, members, ask); err != nil || !slices.Equal(got, []error{context.DeadlineExceeded, nil, errDown}) {
			t.Errorf("All = %v, %v", got, err)
		}
		n.Tasks.Stop()
		if _, err := peer.All(t.Context(), n.Peers, members, ask); err != errs.ErrClosed {
			t.Errorf("All on a stopped node = %v", err)
		}
	})
}

func TestFirstReturnsTheFirstSuccessAndCancelsTheRest(t *testing.T) {
	for _, c := range []struct {
		members []string
		want    string
	}{{[]string{"hung", "down", "slow"}, "slow"}, {[]string{"slow", "fast"}, "fast"}, {[]string{"down"}, ""}, {nil, ""}} {
		synctest.Test(t, func(t *testing.T) { // deadlocks unless the hung call is canceled
			if got, ok := peertest.New(t, "a").Peers.First(context.Background(), c.members, ask); got != c.want || ok != (c.want != "") {
				t.Errorf("First(%q) = %q, %v", c.members, got, ok)
			}
		})
	}
}

package writes

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
)

// Election.RunWhileLeader recognizes an outage by ErrNoLeader and by the error's type.
func TestTransactionThatTimesOutReportsAnOutage(t *testing.T) {
	testcluster.Run(t, 2, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		v.Settle()
		v.Kill(v.Leader())
		ctx := testcluster.Within(t, 5*time.Second)
		_, err := node.Transact(ctx, func(*cluster.Tx) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if _, ofNode := errors.AsType[*cluster.Error](err); !ofNode || !errors.Is(err, cluster.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %T %q, want a *cluster.Error with ErrNoLeader and the deadline", err, err)
		}
	})
}

package leadership

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// A watch may start between the election and the late report, and must not end.
func TestLossThatHasEndedIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = time.Second
		tracker := NewTracker(Options{Tasks: lifecycle.NewGroup(hclog.NewNullLogger(), nil), Log: hclog.NewNullLogger()})
		loss, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		var m LossMonitor
		seen := tracker.AwaitLoss(loss, limit)
		for _, leader := range []string{"a", ""} {
			tracker.SetLeader(leader)
			m.report(tracker, limit, cancel, seen)
			if loss.Err() != nil {
				t.Fatalf("with leader %q, the earlier loss was reported: %v", leader, context.Cause(loss))
			}
		}
		m.report(tracker, limit, cancel, tracker.AwaitLoss(loss, limit))
		if err := context.Cause(loss); !errors.Is(err, errs.ErrNoLeader) {
			t.Errorf("after the next loss: got %v, want ErrNoLeader", err)
		}
	})
}

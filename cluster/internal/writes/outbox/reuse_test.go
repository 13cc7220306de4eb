package outbox

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

// submitMany makes enough writes that every spare write and buffer is used again.
func submitMany(t *testing.T, o *Outbox) {
	t.Helper()
	var last uint64
	for range 50 {
		answer, err := o.Submit(t.Context(), protocol.KindApply, setBody(t))
		if err != nil || answer.Revision <= last {
			t.Fatalf("answer %+v after revision %d, %v", answer, last, err)
		}
		last = answer.Revision
	}
}

// keepingRouter fails the first attempt of a write and keeps its commands, as the queue of a proposer does.
type keepingRouter struct {
	*scripted
	kept, copied [][]byte
}

func (r *keepingRouter) Route(ctx context.Context, leader string, commands [][]byte) (propose.Result, error) {
	if r.kept != nil || protocol.Kind(commands[0][0]) != protocol.KindApply {
		return r.scripted.Route(ctx, leader, commands)
	}
	r.kept, r.copied = commands, [][]byte{bytes.Clone(commands[0])}
	return propose.Result{}, context.Canceled
}

func TestCommandsOfAFailedAttemptAreNotOverwritten(t *testing.T) {
	router := &keepingRouter{scripted: &scripted{attempt: func(_ int, commands []protocol.Command) (propose.Result, error) {
		return accepted(commands)
	}}}
	withOutbox(t, router.scripted, func(t *testing.T, o *Outbox) {
		o.opt.Router = router
		submitMany(t, o)
		if !slices.EqualFunc(router.kept, router.copied, bytes.Equal) {
			t.Errorf("the commands were %x, and are now %x", router.copied, router.kept)
		}
	})
}

func TestAbandonedWriteKeepsItsOutcomeBesideLaterWrites(t *testing.T) {
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		if number == 1 {
			time.Sleep(2 * time.Second)
		}
		return accepted(commands)
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
		unknown, ok := errors.AsType[*unknownOutcome](err)
		if !ok {
			t.Fatal(err)
		}
		for range 3 { // before its result has arrived, and twice afterwards
			submitMany(t, o)
			answer, err := o.Outcome(t.Context(), unknown.ID)
			if err != nil || answer.Revision != 1 {
				t.Errorf("its outcome is %+v, %v", answer, err)
			}
		}
	})
}

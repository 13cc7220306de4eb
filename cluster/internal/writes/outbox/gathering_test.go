package outbox

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

func TestGatheredWritesShareABatch(t *testing.T) {
	const step = maxGatherWait / 10
	type caller struct {
		// after is when the caller writes, or leaves if it is refused.
		after              time.Duration
		refused, cancelled bool
	}
	type sent struct {
		at     time.Duration
		writes int
	}
	for name, c := range map[string]struct {
		callers []caller
		want    []sent
	}{
		"all write":           {[]caller{{}, {after: step}, {after: 2 * step}}, []sent{{2 * step, 3}}},
		"the last is refused": {[]caller{{}, {after: step}, {after: 2 * step, refused: true}}, []sent{{2 * step, 2}}},
		"all are refused":     {[]caller{{refused: true}, {refused: true}}, nil},
		"one is slow":         {[]caller{{}, {after: step}, {after: time.Second}}, []sent{{maxGatherWait, 2}, {time.Second, 1}}},
		"one gives up":        {[]caller{{cancelled: true}, {after: step}, {after: 2 * step}}, []sent{{step, 1}, {2 * step, 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			var began time.Time
			batches := make(chan sent, len(c.callers))
			router := &scripted{attempt: func(_ int, commands []protocol.Command) (propose.Result, error) {
				batches <- sent{time.Since(began), len(commands)}
				return accepted(commands)
			}}
			withOutbox(t, router, func(t *testing.T, o *Outbox) {
				began = time.Now()
				ctx, gathering := Gather(t.Context(), len(c.callers))
				var callers sync.WaitGroup
				for i, caller := range c.callers {
					callers.Go(func() {
						defer gathering.Leave()
						time.Sleep(caller.after)
						if caller.refused {
							return
						}
						own, cancel := context.WithCancel(ctx)
						defer cancel()
						if caller.cancelled {
							time.AfterFunc(step/2, cancel)
						}
						_, err := o.Submit(own, protocol.KindApply, setBody(t))
						if !errors.Is(err, own.Err()) || errors.Is(err, errs.ErrOutcomeUnknown) {
							t.Errorf("caller %d: %v", i, err)
						}
					})
				}
				callers.Wait()
			})
			close(batches)
			var got []sent
			for batch := range batches {
				got = append(got, batch)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got the batches %v, want %v", got, c.want)
			}
		})
	}
}

func TestGatheredWriteFailsIfTheOutboxCloses(t *testing.T) {
	withOutbox(t, &scripted{}, func(t *testing.T, o *Outbox) {
		ctx, _ := Gather(t.Context(), 2)
		time.AfterFunc(maxGatherWait/2, func() { o.Close(errs.ErrClosed) })
		_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
		if !errors.Is(err, errs.ErrClosed) || errors.Is(err, errs.ErrOutcomeUnknown) {
			t.Errorf("got %v, want %v", err, errs.ErrClosed)
		}
	})
}

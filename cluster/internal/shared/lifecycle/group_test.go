package lifecycle_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestFailStopsOnlyAStartedGroup(t *testing.T) {
	for _, startsFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			g, first := lifecycle.NewGroup(hclog.NewNullLogger(), func() error { return nil }), errors.New("first")
			if startsFirst {
				g.MarkStarted()
			}
			g.Fail(first)
			g.Fail(errors.New("second"))
			if synctest.Wait(); isClosed(g.Done()) != startsFirst {
				t.Errorf("started: %v, stopped: %v", startsFirst, !startsFirst)
			}
			g.MarkStarted()
			if <-g.Done(); g.Err() != first {
				t.Errorf("Err = %v", g.Err())
			}
		})
	}
}

func TestStopTearsDownOnceAndBlocksEveryCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g *lifecycle.Group
		var teardowns, finished atomic.Int32
		errTeardown, first := errors.New("teardown"), make(chan error)
		g = lifecycle.NewGroup(hclog.NewNullLogger(), func() error { teardowns.Add(1); g.WaitOnRaft(); g.Wait(); return errTeardown })
		task := func(ctx context.Context) { <-ctx.Done(); time.Sleep(time.Second); finished.Add(1) }
		g.Go(task)
		g.GoOnRaft(task)
		bound, cancel := g.Bind(t.Context())
		defer cancel()
		go func() { first <- g.Stop() }()
		if synctest.Wait(); g.Go(task) || g.GoOnRaft(task) || context.Cause(bound) != errs.ErrClosed {
			t.Errorf("a stopping group starts tasks, or has the wrong cause: %v", context.Cause(bound))
		}
		g.Fail(errors.New("caused by the shutdown"))
		if err := g.Stop(); err != nil || finished.Load() != 2 || teardowns.Load() != 1 || g.Err() != nil {
			t.Errorf("second Stop = %v after %d tasks and %d teardowns; Err = %v", err, finished.Load(), teardowns.Load(), g.Err())
		}
		if err := <-first; err != errTeardown {
			t.Errorf("first Stop = %v", err)
		}
	})
}

func TestSignalWakesOnlyEarlierWaiters(t *testing.T) {
	var s lifecycle.Signal
	s.Fire()
	a, b := s.Wait(), s.Wait()
	early := isClosed(a)
	if s.Fire(); early || !isClosed(a) || !isClosed(b) || isClosed(s.Wait()) {
		t.Errorf("woken early: %v; waiters woken: %v, %v; later waiter woken: %v", early, isClosed(a), isClosed(b), isClosed(s.Wait()))
	}
}

package outbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	retryInterval = time.Millisecond
	// betweenRetries is a timeout that expires while no attempt is in flight. At a multiple of
	// retryInterval, the deadline and an attempt would run in random order.
	betweenRetries = 100*retryInterval + retryInterval/2
)

// scripted is a router whose responses the test controls.
type scripted struct {
	// attempt is called for each attempt, except those that open a session.
	attempt func(number int, commands []protocol.Command) (propose.Result, error)
	// opened counts the sessions.
	opened   uint64
	attempts atomic.Int64
	noLeader atomic.Bool
}

func (s *scripted) Await(ctx context.Context) (string, error) {
	if s.noLeader.Load() {
		<-ctx.Done()
	}
	return "leader", context.Cause(ctx)
}

func (s *scripted) Route(ctx context.Context, _ string, encoded [][]byte) (propose.Result, error) {
	var commands []protocol.Command
	for _, data := range encoded {
		command, err := protocol.DecodeCommand(data)
		if err != nil {
			return propose.Result{}, err
		}
		if command.Kind == protocol.KindOpenSession {
			s.opened++
			return propose.Result{Answers: []protocol.Answer{{Detail: s.opened}}}, nil
		}
		commands = append(commands, command)
	}
	return s.attempt(int(s.attempts.Add(1)), commands)
}

func (s *scripted) HasLeader() bool                                    { return !s.noLeader.Load() }
func (s *scripted) AwaitApplied(context.Context, propose.Result) error { return nil }
func (s *scripted) ExplainWait(cause error) error                      { return cause }

func (s *scripted) Retry(ctx context.Context, try func(string) bool) error {
	for ; ; ctxutil.Sleep(ctx, retryInterval) {
		if leader, err := s.Await(ctx); err != nil || try(leader) {
			return err
		}
	}
}

func newOutbox(s *scripted) *Outbox {
	return New(Options{
		Leaders: s, Router: s, LeaderWait: time.Second, Account: newAccount(), CheckApply: func() error { return nil },
		UnknownOutcome: func(id ID, cause error) error { return &unknownOutcome{id, cause} },
	})
}

// accepted returns a success for each command, with its sequence number as the revision.
func accepted(commands []protocol.Command) (propose.Result, error) {
	var result propose.Result
	for _, command := range commands {
		result.Answers = append(result.Answers, protocol.Answer{Revision: command.Header.Sequence})
	}
	return result, nil
}

// withOutbox runs a test on an outbox in virtual time.
func withOutbox(t *testing.T, router *scripted, test func(t *testing.T, o *Outbox)) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(router)
		ctx, cancel := context.WithCancelCause(context.Background())
		go o.Run(ctx, func(deliver func(context.Context)) bool { go deliver(ctx); return true })
		test(t, o)
		cancel(errs.ErrClosed)
		synctest.Wait()
	})
}

func setBody(t *testing.T) []byte {
	t.Helper()
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"a"}}}})
	if err != nil {
		t.Fatal(err)
	}
	return body
}

func TestAttemptsRepeatTheSameNumber(t *testing.T) {
	var seen []protocol.Header
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		seen = append(seen, commands[0].Header)
		if number < 4 {
			return propose.Result{}, errors.New("connection lost")
		}
		return accepted(commands)
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		answer, err := o.Submit(t.Context(), protocol.KindApply, setBody(t))
		if err != nil || answer.Revision != 1 {
			t.Errorf("answer %+v, %v", answer, err)
		}
		if len(slices.Compact(seen)) != 1 || router.opened != 1 {
			t.Errorf("the attempts had the headers %+v, of %d sessions", seen, router.opened)
		}
	})
}

func TestFloorRisesWhenTheOldestBatchIsAnswered(t *testing.T) {
	var stuck chan struct{} // made in the bubble
	var floors []uint64
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		floors = append(floors, commands[0].Header.Floor)
		if number == 1 {
			<-stuck
		}
		return accepted(commands)
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		stuck = make(chan struct{})
		go o.Submit(t.Context(), protocol.KindApply, setBody(t))
		synctest.Wait()
		for range 3 {
			if _, err := o.Submit(t.Context(), protocol.KindApply, setBody(t)); err != nil {
				t.Fatal(err)
			}
		}
		close(stuck)
		synctest.Wait()
		if _, err := o.Submit(t.Context(), protocol.KindApply, setBody(t)); err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(floors) != "[1 1 1 1 5]" {
			t.Errorf("floors %v: the first batch was open until the fifth", floors)
		}
	})
}

func TestContextThatEnds(t *testing.T) {
	lost := errors.New("connection lost")
	cases := map[string]struct {
		first, later error
		unknown      bool
	}{
		"after attempts that certainly did not arrive":            {propose.NotProposed(lost), propose.NotProposed(lost), false},
		"after attempts that may have arrived":                    {lost, lost, true},
		"after one that may have arrived, and some that have not": {lost, propose.NotProposed(lost), true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			router := &scripted{attempt: func(number int, _ []protocol.Command) (propose.Result, error) {
				if number == 1 {
					return propose.Result{}, c.first
				}
				return propose.Result{}, c.later
			}}
			withOutbox(t, router, func(t *testing.T, o *Outbox) {
				ctx, cancel := context.WithTimeout(t.Context(), betweenRetries)
				defer cancel()
				_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
				if !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errs.ErrOutcomeUnknown) != c.unknown {
					t.Errorf("%v; outcome unknown should be %v", err, c.unknown)
				}
				before := router.attempts.Load()
				time.Sleep(time.Second)
				if retrying := router.attempts.Load() > before+1; retrying != c.unknown {
					t.Errorf("still retrying: %v", retrying)
				}
				if unknown, ok := errors.AsType[*unknownOutcome](err); ok != c.unknown || ok && unknown.ID != (ID{1, 1}) {
					t.Errorf("the error has the ID %+v", unknown)
				}
			})
		})
	}
}

// TestContextThatEndsDuringAnAttempt checks that the outcome is unknown while an attempt is in flight,
// and that Outcome reports the write as canceled once that attempt is known not to have arrived.
func TestContextThatEndsDuringAnAttempt(t *testing.T) {
	router := &scripted{attempt: func(int, []protocol.Command) (propose.Result, error) {
		time.Sleep(2 * time.Second)
		return propose.Result{}, propose.NotProposed(errors.New("connection lost"))
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
		unknown, ok := errors.AsType[*unknownOutcome](err)
		if !ok {
			t.Fatalf("the outcome should be unknown: %v", err)
		}
		if answer, err := o.Outcome(t.Context(), unknown.ID); err != nil || answer.Code != protocol.CodeGivenUp {
			t.Errorf("its outcome is %+v, %v", answer, err)
		}
	})
}

// TestAbandonedWriteIsResolved checks that an abandoned write cannot be applied much
// later, when the leader is reachable again.
func TestAbandonedWriteIsResolved(t *testing.T) {
	var applies, resolves atomic.Int64
	var free atomic.Bool
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		if commands[0].Kind == protocol.KindApply {
			applies.Add(1)
		} else {
			resolves.Add(1)
		}
		if !free.Load() {
			return propose.Result{}, errors.New("connection lost")
		}
		return propose.Result{Answers: []protocol.Answer{{Code: protocol.CodeGivenUp}}}, nil
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		ctx, cancel := context.WithTimeout(t.Context(), betweenRetries)
		defer cancel()
		_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
		unknown, ok := errors.AsType[*unknownOutcome](err)
		if !ok {
			t.Fatal(err)
		}
		before := applies.Load()
		time.Sleep(time.Second)
		if after := applies.Load(); after > before+1 || resolves.Load() < 10 {
			t.Errorf("after the caller has left it was sent %d times, and resolved %d times", after-before, resolves.Load())
		}
		free.Store(true)
		w := o.findIndeterminate(unknown.ID)
		<-w.done
		if w.answer.Code != protocol.CodeGivenUp || w.err != nil {
			t.Errorf("its outcome is %+v, %v", w.answer, w.err)
		}
	})
}

func TestOldestIndeterminateWriteIsEvictedFirst(t *testing.T) {
	o := newOutbox(&scripted{})
	for i := range maxIndeterminateWrites + 2 {
		o.retainIndeterminate(&write{id: ID{1, uint64(i)}})
	}
	if o.findIndeterminate(ID{1, 1}) != nil || o.findIndeterminate(ID{1, 2}) == nil || len(o.mu.indeterminate) != maxIndeterminateWrites || len(o.mu.order) != maxIndeterminateWrites {
		t.Errorf("%d writes are remembered", len(o.mu.indeterminate))
	}
}

func TestEvictedSession(t *testing.T) {
	evicted := func(commands []protocol.Command) (propose.Result, error) {
		return propose.Result{Answers: []protocol.Answer{{Code: protocol.CodeUnknownSession}}}, nil
	}
	t.Run("of a write that was not sent before is replaced", func(t *testing.T) {
		router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
			if commands[0].Header.Session == 1 {
				return evicted(commands)
			}
			return accepted(commands)
		}}
		withOutbox(t, router, func(t *testing.T, o *Outbox) {
			if _, err := o.Submit(t.Context(), protocol.KindApply, setBody(t)); err != nil || router.opened != 2 {
				t.Errorf("%v, with %d sessions", err, router.opened)
			}
		})
	})
	t.Run("of a write that was abandoned on its way gives it up", func(t *testing.T) {
		var arrived chan struct{} // made in the bubble
		router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
			<-arrived
			return evicted(commands)
		}}
		withOutbox(t, router, func(t *testing.T, o *Outbox) {
			arrived = make(chan struct{})
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := o.Submit(ctx, protocol.KindApply, setBody(t))
			unknown, ok := errors.AsType[*unknownOutcome](err)
			if !ok {
				t.Fatal(err)
			}
			close(arrived)
			w := o.findIndeterminate(unknown.ID)
			<-w.done
			if w.answer.Code != protocol.CodeGivenUp {
				t.Errorf("its outcome is %+v, %v", w.answer, w.err)
			}
		})
	})
	t.Run("of a write that may be in the log leaves its outcome unknown", func(t *testing.T) {
		router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
			if number == 1 {
				return propose.Result{}, errors.New("connection lost")
			}
			return evicted(commands)
		}}
		withOutbox(t, router, func(t *testing.T, o *Outbox) {
			if _, err := o.Submit(t.Context(), protocol.KindApply, setBody(t)); !errors.Is(err, errs.ErrOutcomeUnknown) {
				t.Errorf("%v, want ErrOutcomeUnknown", err)
			}
		})
	})
}

// TestWindowOfTheStateMachineIsNotExceeded blocks one batch while many follow. The state machine
// would reject sequence numbers too far ahead of the blocked one.
func TestWindowOfTheStateMachineIsNotExceeded(t *testing.T) {
	tier.Slow(t)
	var stuck chan struct{} // made in the bubble
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		if number == 1 {
			<-stuck
		}
		for _, command := range commands {
			if h := command.Header; h.Sequence-h.Floor >= protocol.MaxWindow {
				return propose.Result{}, fmt.Errorf("sequence %d with floor %d", h.Sequence, h.Floor)
			}
		}
		return accepted(commands)
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		stuck = make(chan struct{})
		body := setBody(t)
		var returned atomic.Int64
		const writes = protocol.MaxWindow + 10*batchCommands
		for range writes {
			go func() {
				if _, err := o.Submit(t.Context(), protocol.KindApply, body); err != nil {
					t.Error(err)
				}
				returned.Add(1)
			}()
			if returned.Load()%1000 == 0 {
				synctest.Wait()
			}
		}
		synctest.Wait()
		if n := returned.Load(); n >= protocol.MaxWindow {
			t.Errorf("%d writes were answered behind one that is not", n)
		}
		close(stuck)
		synctest.Wait()
		if n := returned.Load(); n != writes {
			t.Errorf("%d of %d writes were answered", n, writes)
		}
	})
}

func TestWritesAreBatchedWhileOthersAreInFlight(t *testing.T) {
	var release chan struct{} // made in the bubble
	var sizes []int
	router := &scripted{attempt: func(number int, commands []protocol.Command) (propose.Result, error) {
		sizes = append(sizes, len(commands))
		<-release
		return accepted(commands)
	}}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		release = make(chan struct{})
		body := setBody(t)
		for i := range batchesInFlight + 100 {
			go o.Submit(context.Background(), protocol.KindApply, body)
			if i < batchesInFlight {
				synctest.Wait() // so each of the first writes is its own batch
			}
		}
		synctest.Wait()
		close(release)
		synctest.Wait()
		want := append(slices.Repeat([]int{1}, batchesInFlight), 100)
		if !slices.Equal(sizes, want) {
			t.Errorf("batches of %v, want %v", sizes, want)
		}
	})
}

func TestWriteBehindFullSlotsIsRefusedWithoutALeader(t *testing.T) {
	router := &scripted{}
	router.attempt = func(int, []protocol.Command) (propose.Result, error) {
		router.noLeader.Store(true)
		return propose.Result{}, errors.New("connection lost")
	}
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		for range batchesInFlight {
			go o.Submit(context.Background(), protocol.KindApply, setBody(t))
			synctest.Wait()
			router.noLeader.Store(false)
		}
		router.noLeader.Store(true)
		time.Sleep(time.Second)
		began := time.Now()
		if _, err := o.Submit(context.Background(), protocol.KindApply, setBody(t)); !errors.Is(err, errs.ErrNoLeader) {
			t.Errorf("%v, want ErrNoLeader", err)
		}
		if took := time.Since(began); took > 1200*time.Millisecond {
			t.Errorf("rejected after %v, want little more than a second", took)
		}
	})
}

func TestWritesEndWhenNoDeliveryCanBeStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(&scripted{})
		go o.Run(t.Context(), func(func(context.Context)) bool { return false })
		if _, err := o.Submit(context.Background(), protocol.KindApply, setBody(t)); !errors.Is(err, errs.ErrClosed) || errors.Is(err, errs.ErrOutcomeUnknown) {
			t.Errorf("%v, want ErrClosed", err)
		}
	})
}

func TestWriteThatFindsNoLeaderIsRefusedAfterItsOwnWait(t *testing.T) {
	router := &scripted{attempt: func(_ int, commands []protocol.Command) (propose.Result, error) { return accepted(commands) }}
	router.noLeader.Store(true)
	withOutbox(t, router, func(t *testing.T, o *Outbox) {
		rejected := func() {
			began := time.Now()
			if _, err := o.Submit(context.Background(), protocol.KindApply, setBody(t)); !errors.Is(err, errs.ErrNoLeader) {
				t.Errorf("%v, want ErrNoLeader", err)
			}
			if took := time.Since(began); took != time.Second {
				t.Errorf("rejected after %v, want a second", took)
			}
		}
		go rejected()
		time.Sleep(900 * time.Millisecond)
		rejected()
		router.noLeader.Store(false)
		if _, err := o.Submit(t.Context(), protocol.KindApply, setBody(t)); err != nil {
			t.Errorf("with a leader: %v", err)
		}
	})
}

// BenchmarkMeasuring measures the cost of metrics per write batch on the submitting node: taking
// the timestamps and updating the histograms.
func BenchmarkMeasuring(b *testing.B) {
	o := &Outbox{}
	batch := &batch{writes: []*write{{since: time.Now()}}, times: new(writeTimes)}
	for b.Loop() {
		batch.times.sent = time.Now()
		batch.times.committed = time.Now()
		batch.times.applied = time.Now()
		o.measure(batch)
	}
}

// unknownOutcome stands in for the public error type.
type unknownOutcome struct {
	ID  ID
	Err error
}

// Error implements error.
func (e *unknownOutcome) Error() string { return fmt.Sprintf("%v: %v", errs.ErrOutcomeUnknown, e.Err) }

// Unwrap returns ErrOutcomeUnknown and the cause.
func (e *unknownOutcome) Unwrap() []error { return []error{errs.ErrOutcomeUnknown, e.Err} }

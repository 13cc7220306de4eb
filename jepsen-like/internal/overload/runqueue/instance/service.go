package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
	"example.com/gstate/tree"
)

const (
	// ttl is the TTL of the lock and of the ephemeral item, and the timeout of each operation.
	ttl = 15 * time.Second
	// period is the interval between an instance's writes, and between its reads.
	period = time.Second / 3
	// registerLife is how long all instances write to one register. It bounds the indeterminate writes per item,
	// of which the checkers can decide only a few.
	registerLife = 2 * period
	registers    = "registers"
)

// service performs and records the operations of an instance.
type service struct {
	id      string
	node    *cluster.Node
	history *os.File
	held    *recipe.Held
	// number is the number of the next operation.
	number atomic.Int64
	// stop ends the operations. It returns when all have completed and lostLock and lateRefresh are set.
	stop                  func()
	lostLock, lateRefresh bool
}

// startService takes the lock, creates the ephemeral item and starts the operations.
func startService(ctx context.Context, node *cluster.Node, config protocol.Config) (_ *service, err error) {
	s := &service{id: config.ID, node: node}
	s.number.Store(config.FirstNumber)
	if s.history, err = os.OpenFile(config.History, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644); err != nil {
		return nil, err
	}
	mutex, err := recipe.NewMutex(node, tree.Path{"locks", s.id}, ttl)
	if err != nil {
		return nil, err
	}
	if s.held, err = mutex.Lock(ctx); err != nil {
		return nil, err
	}
	if _, err := node.Apply(ctx, cluster.Put(s.ephemeral(), true), cluster.Ephemeral(s.ephemeral(), ttl)); err != nil {
		return nil, err
	}
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		// The pauses keep the new goroutines from displacing each other, which would delay them before they are timed.
		// This loop can wait in the queue too. It then catches up, so that the rate does not fall with the load.
		for due := runqueue.Now(); !stopped.Load(); due += period {
			time.Sleep(due - runqueue.Now())
			s.sample()
			running.Go(func() { s.write(ctx, registerAt(due)) })
			time.Sleep(due + period/2 - runqueue.Now())
			// The writes of this register are in flight or have just completed.
			running.Go(func() { s.read(ctx, registerAt(due-rand.N(2*registerLife))) })
		}
	})
	s.stop = sync.OnceFunc(func() {
		stopped.Store(true)
		running.Wait()
		s.lostLock, s.lateRefresh = s.checkLock(ctx)
	})
	return s, nil
}

func (s *service) ephemeral() tree.Path { return tree.Path{"sessions", s.id} }

// checkLock reports whether the holder or the cluster considers the lock lost, and whether the holder has given it up
// because no refresh completed in time. It logs the cause of a loss.
func (s *service) checkLock(ctx context.Context) (lost, lateRefresh bool) {
	ctx, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	_, err := s.node.Apply(ctx, cluster.Put(tree.Path{"fenced", s.id}, true).If(s.held.Condition()))
	cause := context.Cause(s.held.Context())
	if err == nil && cause == nil {
		return false, false
	}
	fmt.Fprintf(os.Stderr, "instance: the lock is lost: in the cluster: %v; at its holder: %v\n", err, cause)
	// The library has no error value for this cause.
	return true, cause != nil && strings.HasSuffix(cause.Error(), "not refreshed before its deadline")
}

// record appends an event to the history at once, so that it survives a kill.
func (s *service) record(event history.Event) {
	event.Node, event.Time = s.id, runqueue.Now()
	line, err := json.Marshal(event)
	if err == nil {
		err = runqueue.Write(s.history, append(line, '\n'))
	}
	if err != nil {
		exit(err)
	}
}

func (s *service) sample() {
	status := s.node.Status()
	event := history.Event{Kind: history.Info, Process: history.Onlooker,
		Function: history.Looked,
		Sample:   history.Sample{Role: fmt.Sprint(status.Role), Term: status.Term, TreeRevision: status.Revision, Digest: fmt.Sprint(status.Digest)}}
	if !status.Ready {
		event.Code, event.Detail = protocol.NotReady, fmt.Sprint(status.NotReady)
	}
	s.record(event)
}

// perform records one call. Calls overlap, so each has its own process number.
func (s *service) perform(ctx context.Context, request history.Request, call func(ctx context.Context, path tree.Path, number int64) (history.Answer, error)) {
	ctx, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	request.Number = s.number.Add(1) - 1
	event := history.Event{Kind: history.Invoke, Process: int(request.Number), Request: request}
	s.record(event)
	answer, err := call(ctx, strings.Split(request.Item, "/"), request.Number)
	switch {
	case err == nil:
		event.Kind, event.Answer = history.OK, answer
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		event.Kind, event.Detail = history.Info, err.Error()
	default:
		event.Kind, event.Detail = history.Fail, err.Error()
	}
	s.record(event)
}

// registerAt returns the item that the instances write at a time of runqueue.Now.
func registerAt(at time.Duration) string { return fmt.Sprintf("%s/r%d", registers, at/registerLife) }

func (s *service) write(ctx context.Context, item string) {
	request := history.Request{Function: history.Put, Item: item}
	s.perform(ctx, request, func(ctx context.Context, path tree.Path, number int64) (history.Answer, error) {
		result, err := s.node.Apply(ctx, cluster.Put(path, number))
		return history.Answer{Revision: result.Revision}, err
	})
}

func (s *service) read(ctx context.Context, item string) {
	request := history.Request{Function: history.Get, Item: item, Linearizable: true}
	s.perform(ctx, request, func(ctx context.Context, path tree.Path, _ int64) (history.Answer, error) {
		state, err := s.node.Read(ctx)
		if err != nil {
			return history.Answer{}, err
		}
		answer := history.Answer{Revision: state.Revision()}
		if item, found := state.Get(path); found {
			answer.Found, answer.Value = true, item.Value().Int()
		}
		return answer, nil
	})
}

// finish ends the operations and reads the final state.
func (s *service) finish(ctx context.Context) (protocol.Reply, error) {
	s.stop()
	ctx, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	state, err := s.node.Read(ctx)
	if err != nil {
		return protocol.Reply{}, fmt.Errorf("final read: %w", err)
	}
	dump := history.Dump{Node: s.id, Revision: state.Revision(), Digest: fmt.Sprint(state.Digest()), Items: map[string]int64{}}
	if parent, found := state.Get(tree.Path{registers}); found {
		for key, item := range parent.Children() {
			dump.Items[registers+"/"+key] = item.Value().Int()
		}
	}
	_, hasSession := state.Get(s.ephemeral())
	return protocol.Reply{LostLock: s.lostLock, LateRefresh: s.lateRefresh, LostSession: !hasSession, Dump: dump}, nil
}

// Package peer defines the RPCs between members, and calls one, all or a quorum of them.
package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/transport"
)

// Caller sends an RPC to a member. *transport.Transport implements it.
type Caller interface {
	Call(ctx context.Context, id string, kind transport.Kind, body []byte) ([]byte, error)
}

// Client sends this node's RPCs.
type Client struct {
	Caller
	Self    string
	Network transport.Network
	// Timeout bounds All. It is the election timeout.
	Timeout time.Duration
	Tasks   *lifecycle.Group
}

// Ask sends an RPC to whichever node listens at address, even one of another cluster.
func (c *Client) Ask(ctx context.Context, address string, kind transport.Kind, body []byte) ([]byte, error) {
	return transport.Ask(ctx, c.Network, c.Self, address, kind, body)
}

// CallNumbers sends an RPC whose response consists of numbers, and decodes them.
func (c *Client) CallNumbers(ctx context.Context, id string, kind transport.Kind, body []byte, numbers ...*uint64) error {
	response, err := c.Call(ctx, id, kind, body)
	if err != nil {
		return err
	}
	return DecodeNumbers(response, numbers...)
}

// CheckTerm returns nil if another member's current term is at most term.
func (c *Client) CheckTerm(ctx context.Context, id string, term uint64) error {
	var current uint64
	err := c.CallNumbers(ctx, id, KindTerm, nil, &current)
	if err == nil && current > term {
		return fmt.Errorf("member %s is in term %d, newer than %d", id, current, term)
	}
	return err
}

// All calls ask for all members concurrently, and returns the results in the same order. It waits
// for all calls, whose context ends after the client's timeout. It fails only if the node is stopping.
func All[M, T any](ctx context.Context, c *Client, members []M, ask func(ctx context.Context, member M) T) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	results := make([]T, len(members))
	var asking sync.WaitGroup
	defer asking.Wait()
	for i, member := range members {
		asking.Add(1)
		started := c.Tasks.Go(func(context.Context) {
			defer asking.Done()
			results[i] = ask(ctx, member)
		})
		if !started {
			asking.Done()
			return nil, errs.ErrClosed
		}
	}
	return results, nil
}

// ErrNoQuorum is the cause of a timeout while a leader waits for a quorum.
var ErrNoQuorum = errors.New("timed out waiting for a quorum to confirm the leader")

// Quorum calls ask for all voters concurrently. It returns nil as soon as ask has succeeded for a
// majority, or the last error once that is impossible.
func (c *Client) Quorum(ctx context.Context, voters []string, ask func(ctx context.Context, id string) error) error {
	_, err := c.enough(ctx, voters, len(voters)/2+1, ask)
	return err
}

// First calls ask for all members concurrently, and returns the first for which it succeeds.
func (c *Client) First(ctx context.Context, members []string, ask func(ctx context.Context, id string) error) (id string, ok bool) {
	id, err := c.enough(ctx, members, 1, ask)
	return id, err == nil
}

// enough returns the member whose success is the needed one, and cancels the other calls.
func (c *Client) enough(ctx context.Context, members []string, needed int, ask func(ctx context.Context, id string) error) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		id  string
		err error
	}
	results := make(chan result, len(members))
	for _, id := range members {
		if !c.Tasks.Go(func(context.Context) { results <- result{id, ask(ctx, id)} }) {
			return "", errs.ErrClosed
		}
	}
	err := errors.New("there is no member to ask")
	for pending := len(members); pending >= needed; pending-- {
		if next := <-results; next.err != nil {
			err = next.err
		} else if needed--; needed == 0 {
			return next.id, nil
		}
	}
	return "", err
}

// probeTimeout is the timeout of one probe. It allows for packet loss, and for a machine that is
// under load because the others have failed.
const probeTimeout = 5 * time.Second

// Reachable reports whether a member is running, in any state.
func Reachable(ctx context.Context, t Caller, id string) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := t.Call(ctx, id, KindTerm, nil)
	failed, ok := errors.AsType[*transport.CallError](err)
	return err == nil || ok && failed.Reached()
}

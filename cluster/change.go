package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// A change of the members is asked for as what is to be so, on any node; the
// leader makes it so. To ask again does no harm, and so each way of losing an
// answer ends with the same question to the next leader.
//
// But a request that was given up may wait in the network, and come when the member that
// it names has been replaced by one of the same name. So a request says which members it
// was made for, and when they have changed since, the leader has it repeated.

// change is what is to be so of one member.
type change struct {
	Action action `json:"action"`
	Member string `json:"member"`
	// Address is where it is found, for actAdd and actMove.
	Address string `json:"address,omitempty"`
	// Empty says, of actAdd, that its data folder is empty.
	Empty bool `json:"empty,omitempty"`
	// Instance is, for actRenew, the Node.instance that asks.
	Instance string `json:"instance,omitempty"`
	// Since is the index of a configuration that was committed before the request was
	// sent. 0: it holds whenever it comes.
	Since uint64 `json:"since,omitempty"`
}

type action string

const (
	actAdd      action = "add"      // it is a member
	actMove     action = "move"     // it is found at the address
	actPromote  action = "promote"  // it is a voter
	actDemote   action = "demote"   // it is a nonvoter
	actRemove   action = "remove"   // it is no member
	actTransfer action = "transfer" // it leads
	actRenew    action = "renew"    // a majority has an entry that was written without it: see renewal.go
)

// changed is the leader's answer: without Refusal and Outdated it is so now.
type changed struct {
	// Outdated says that nothing was done, since Index is after change.Since.
	Outdated bool    `json:"outdated,omitempty"`
	Refusal  refusal `json:"refusal,omitempty"`
	Text     string  `json:"text,omitempty"`
	// Leader is the one that has made it so, and Term its term.
	Leader string `json:"leader,omitempty"`
	Term   uint64 `json:"term,omitempty"`
	// Index is that of the committed configuration with the change. 0: the leader's
	// release does not tell.
	Index uint64 `json:"index,omitempty"`
}

// refusal names the error with which a change is refused for good. Other errors
// pass, and the change is asked for again.
type refusal string

var refusals = map[refusal]error{
	"invalid":   ErrInvalid,
	"not found": ErrNotFound,
	"exists":    ErrExists,
	"majority":  ErrMajority,
	"level":     ErrLevel,
	"denied":    ErrJoinDenied,
}

// refusalOf returns the name of an error, empty if it passes.
func refusalOf(err error) refusal {
	for name, sentinel := range refusals {
		if errors.Is(err, sentinel) {
			return name
		}
	}
	return ""
}

// err returns the refusal as an error.
func (c changed) err() error {
	if c.Refusal == "" {
		return nil
	}
	sentinel, ok := refusals[c.Refusal]
	if !ok {
		sentinel = ErrInvalid // a reason of a later release
	}
	return &refusedError{sentinel, c.Text}
}

// refusedError is a refusal that was decided elsewhere: its text has the
// sentinel's already.
type refusedError struct {
	sentinel error
	text     string
}

// Error returns the text that was decided.
func (e *refusedError) Error() string { return e.text }

// Unwrap returns the sentinel.
func (e *refusedError) Unwrap() error { return e.sentinel }

// change has the leader make a change, and waits until it is committed or ctx
// ends. The leader may change meanwhile, also by the change itself.
func (n *Node) change(ctx context.Context, c change) (changed, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.life.ctx, func() { cancel(ErrClosed) })()
	var last error
	first := "" // the leader that was asked first
	for attempt := 0; ; attempt++ {
		leader, err := n.awaitLeaderBriefly(ctx)
		if err != nil {
			return changed{}, errors.Join(err, last)
		}
		if first = cmp.Or(first, leader); leader != first && c == (change{Action: actTransfer}) {
			return changed{Leader: leader}, nil // any other was to lead
		}
		result, err := n.changeAt(ctx, leader, c)
		if err == nil {
			return result, result.err()
		}
		if ctx.Err() != nil {
			return changed{}, errors.Join(context.Cause(ctx), last)
		}
		last = err
		n.pause(ctx, attempt)
	}
}

// awaitLeaderBriefly waits for a leader as long as a write does.
func (n *Node) awaitLeaderBriefly(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.LeaderWait, fmt.Errorf("%w for %v", ErrNoLeader, n.cfg.LeaderWait))
	defer cancel()
	return n.leadership.await(ctx)
}

// changeAt makes one attempt with the node that seems to lead.
func (n *Node) changeAt(ctx context.Context, leader string, c change) (changed, error) {
	if leader == n.cfg.ID {
		return n.lead(ctx, c)
	}
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	_, known, _ := n.members.committed()
	for c.Since = max(known, 1); ; {
		result, err := n.askChange(ctx, leader, c)
		if err != nil || !result.Outdated {
			return result, err
		}
		c.Since = result.Index
	}
}

// askChange asks another member for a change, which must lead.
func (n *Node) askChange(ctx context.Context, leader string, c change) (changed, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return changed{}, err
	}
	response, err := n.transport.Call(ctx, leader, kindChange, body)
	if err != nil {
		return changed{}, err
	}
	var result changed
	if err := json.Unmarshal(response, &result); err != nil {
		return changed{}, fmt.Errorf("%w: decoding the leader's response: %w", ErrCorrupt, err)
	}
	return result, nil
}

// serveChange makes the changes that other members ask for.
func (n *Node) serveChange(ctx context.Context, from string, body []byte) ([]byte, error) {
	if !n.members.has(from) {
		return nil, fmt.Errorf("%q is not a member", from)
	}
	var c change
	if err := json.Unmarshal(body, &c); err != nil {
		return nil, err
	}
	if err := n.checkInstance(ctx, c); err != nil {
		return json.Marshal(changed{Refusal: refusalOf(err), Text: err.Error()})
	}
	result, err := n.lead(ctx, c)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

// lead makes a change as the leader. Changes are made one after the other. The
// error says why it is not made yet; a refusal is a result.
func (n *Node) lead(ctx context.Context, c change) (changed, error) {
	select {
	case n.changing <- struct{}{}:
		defer func() { <-n.changing }()
	case <-ctx.Done():
		return changed{}, context.Cause(ctx)
	}
	_, own, _ := n.leadership.current()
	if own.term == 0 {
		return changed{}, errNotLeading
	}
	if _, index, _ := n.members.committed(); c.Since != 0 && c.Since < index {
		return changed{Outdated: true, Index: index}, nil
	}
	err := n.makeSo(ctx, c)
	if reason := refusalOf(err); reason != "" {
		return changed{Refusal: reason, Text: err.Error()}, nil
	}
	_, index, _ := n.members.committed()
	return changed{Leader: n.cfg.ID, Term: own.term, Index: index}, err
}

// makeSo takes the steps of a change, each on the committed configuration that the
// one before has made: the engine refuses a step when there is another.
func (n *Node) makeSo(ctx context.Context, c change) error {
	switch c.Action {
	case actTransfer:
		return n.transfer(ctx, c.Member)
	case actRenew:
		return n.writeRenewal(ctx, c)
	}
	for stepped := false; ; stepped = true {
		configuration, index, _ := n.members.committed()
		next, err := n.nextStep(ctx, configuration, c)
		if refusalOf(err) != "" {
			return cmp.Or(n.confirmMembers(ctx, index), err)
		}
		if err != nil || next == nil && stepped {
			return err
		}
		if next == nil {
			return n.confirmMembers(ctx, index)
		}
		if err := n.allKnowChanges(ctx, c); err != nil {
			return err
		}
		if err := n.commitStep(ctx, index, next); err != nil {
			return err
		}
		n.log.Info("membership changed", "change", c.Action, "member", c.Member, "address", c.Address)
	}
}

// confirmMembers returns nil if the configuration with this index is the committed one: a
// leader that was replaced, and has not noticed, may take for so what is not any more.
func (n *Node) confirmMembers(ctx context.Context, index uint64) error {
	if _, err := n.confirm(ctx); err != nil {
		return err
	}
	if _, now, _ := n.members.committed(); now != index {
		return errors.New("membership changed concurrently")
	}
	return nil
}

// step is one change of the engine's configuration, which must be the one with
// the index.
type step func(engine *raft.Raft, index uint64) raft.IndexFuture

// commitStep waits until a step is committed, or ctx ends.
func (n *Node) commitStep(ctx context.Context, index uint64, next step) error {
	done := make(chan error, 1)
	n.startOnEngine(func() {
		waiting, over := context.WithCancel(n.life.ctx)
		defer over()
		n.start(func(context.Context) { n.recount(waiting) })
		done <- next(n.raft, index).Error()
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// recount proposes an entry without commands now and then, until ctx ends. The engine sends a
// configuration before it takes it for its own, and drops the acknowledgement of a new voter that
// comes in between. Where the majority needs that voter, the step is not committed until it
// acknowledges another entry.
func (n *Node) recount(ctx context.Context) {
	for {
		select {
		case <-time.After(n.cfg.HeartbeatTimeout / 4):
			_, _ = n.proposer.propose(ctx, nil) // what fails here fails for the step, too
		case <-ctx.Done():
			return
		}
	}
}

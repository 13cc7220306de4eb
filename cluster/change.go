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

// Membership requests are idempotent: each names a desired state, such as "b is a
// voter". Any node forwards them to the leader, and retries after a lost response
// or a leader change.
//
// An abandoned request can be delayed in the network until its member has been
// replaced by another with the same ID. So a request carries the index of the
// configuration it was made for, and the leader asks for a retry if the
// configuration has changed since.

// change is the desired state of one member.
type change struct {
	Action action `json:"action"`
	Member string `json:"member"`
	// Address is the member's address, for actAdd and actMove.
	Address string `json:"address,omitempty"`
	// Empty reports, for actAdd, that the member's data directory is empty.
	Empty bool `json:"empty,omitempty"`
	// Instance is the requester's Node.instance, for actRenew.
	Instance string `json:"instance,omitempty"`
	// Since is the index of a configuration that was committed before the request
	// was sent. 0 means that the request never becomes outdated.
	Since uint64 `json:"since,omitempty"`
}

type action string

const (
	actAdd      action = "add"      // the node is a member
	actMove     action = "move"     // the member has the given address
	actPromote  action = "promote"  // the member is a voter
	actDemote   action = "demote"   // the member is a non-voter
	actRemove   action = "remove"   // the node is not a member
	actTransfer action = "transfer" // the member is the leader
	actRenew    action = "renew"    // a quorum has committed an entry without the member: see renewal.go
)

// changed is the leader's response. Unless Refusal or Outdated is set, the change
// is in effect.
type changed struct {
	// Outdated reports that nothing was done, because Index is newer than change.Since.
	Outdated bool    `json:"outdated,omitempty"`
	Refusal  refusal `json:"refusal,omitempty"`
	Text     string  `json:"text,omitempty"`
	// Leader and Term identify the leader that made the change.
	Leader string `json:"leader,omitempty"`
	Term   uint64 `json:"term,omitempty"`
	// Index is the index of the committed configuration with the change, or 0 if the
	// leader's release does not report it.
	Index uint64 `json:"index,omitempty"`
}

// refusal is the wire name of a permanent rejection. All other errors are
// transient, and the request is retried.
type refusal string

var refusals = map[refusal]error{
	"invalid":   ErrInvalid,
	"not found": ErrNotFound,
	"exists":    ErrExists,
	"majority":  ErrMajority,
	"level":     ErrLevel,
	"denied":    ErrJoinDenied,
}

// refusalOf returns the wire name of err, or "" if err is transient.
func refusalOf(err error) refusal {
	for name, sentinel := range refusals {
		if errors.Is(err, sentinel) {
			return name
		}
	}
	return ""
}

// err returns the rejection as an error, or nil.
func (c changed) err() error {
	if c.Refusal == "" {
		return nil
	}
	sentinel, ok := refusals[c.Refusal]
	if !ok {
		sentinel = ErrInvalid // a reason added by a newer release
	}
	return &refusedError{sentinel, c.Text}
}

// refusedError is a rejection from another node. Its text already includes the
// sentinel's.
type refusedError struct {
	sentinel error
	text     string
}

// Error returns the remote node's message.
func (e *refusedError) Error() string { return e.text }

// Unwrap returns the sentinel.
func (e *refusedError) Unwrap() error { return e.sentinel }

// change requests a membership change from the leader, and retries until it is committed, it is
// rejected or ctx is done. The leader may change meanwhile, possibly because of the request.
func (n *Node) change(ctx context.Context, c change) (changed, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.life.ctx, func() { cancel(ErrClosed) })()
	var last error
	first := "" // the leader of the first attempt
	for attempt := 0; ; attempt++ {
		leader, err := n.awaitLeaderBriefly(ctx)
		if err != nil {
			return changed{}, errors.Join(err, last)
		}
		if first = cmp.Or(first, leader); leader != first && c == (change{Action: actTransfer}) {
			return changed{Leader: leader}, nil // a transfer without a target accepts any new leader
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

// awaitLeaderBriefly waits up to Config.LeaderWait for a leader.
func (n *Node) awaitLeaderBriefly(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.LeaderWait, fmt.Errorf("%w for %v", ErrNoLeader, n.cfg.LeaderWait))
	defer cancel()
	return n.leadership.await(ctx)
}

// changeAt makes one attempt against the presumed leader, which may be this node.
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

// askChange sends a change request to the leader, which must be another node.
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

// serveChange handles a change request from another member.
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

// lead makes a membership change as the leader, one at a time. A permanent
// rejection is returned in the result, and a transient failure as the error.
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

// makeSo applies the steps of a change. Each is based on the configuration
// committed by the previous one, and Raft rejects it if the configuration differs.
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

// confirmMembers returns nil if index is still the committed configuration. A
// leader that was deposed without noticing could otherwise answer from a stale one.
func (n *Node) confirmMembers(ctx context.Context, index uint64) error {
	if _, err := n.confirm(ctx); err != nil {
		return err
	}
	if _, now, _ := n.members.committed(); now != index {
		return errors.New("membership changed concurrently")
	}
	return nil
}

// step is one Raft configuration change, conditional on the configuration at index.
type step func(engine *raft.Raft, index uint64) raft.IndexFuture

// commitStep proposes a step, and waits until it is committed or ctx is done.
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

// recount periodically proposes an empty entry until ctx is done. Raft replicates a
// configuration before adopting it, and drops a new voter's acknowledgment that
// arrives in between. If the quorum needs that voter, the step commits only when
// the voter acknowledges another entry.
func (n *Node) recount(ctx context.Context) {
	for {
		select {
		case <-time.After(n.cfg.HeartbeatTimeout / 4):
			_, _ = n.proposer.propose(ctx, nil) // an error here also fails the step
		case <-ctx.Done():
			return
		}
	}
}

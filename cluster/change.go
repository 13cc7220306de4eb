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

// memberChange is the desired state of one member.
type memberChange struct {
	Action changeAction `json:"action"`
	Member string       `json:"member"`
	// Address is the member's address, for actAdd and actMove.
	Address string `json:"address,omitempty"`
	// Empty reports, for actAdd, that the member's data directory is empty.
	Empty bool `json:"empty,omitempty"`
	// Instance is the requester's Node.instance, for actReadmit.
	Instance string `json:"instance,omitempty"`
	// Since is the index of a configuration that was committed before the request
	// was sent. 0 means that the request never becomes outdated.
	Since uint64 `json:"since,omitempty"`
}

type changeAction string

const (
	actAdd      changeAction = "add"      // the node is a member
	actMove     changeAction = "move"     // the member has the given address
	actPromote  changeAction = "promote"  // the member is a voter
	actDemote   changeAction = "demote"   // the member is a non-voter
	actRemove   changeAction = "remove"   // the node is not a member
	actTransfer changeAction = "transfer" // the member is the leader
	actReadmit  changeAction = "renew"    // a quorum has committed an entry without the member: see readmission.go
)

// changeResult is the leader's response. Unless Refusal or Outdated is set, the change
// is in effect.
type changeResult struct {
	// Outdated reports that nothing was done, because Index is newer than change.Since.
	Outdated  bool         `json:"outdated,omitempty"`
	Rejection rejectReason `json:"refusal,omitempty"`
	Text      string       `json:"text,omitempty"`
	// Leader and Term identify the leader that made the change.
	Leader string `json:"leader,omitempty"`
	Term   uint64 `json:"term,omitempty"`
	// Index is the index of the committed configuration with the change, or 0 if the
	// leader's release does not report it.
	Index uint64 `json:"index,omitempty"`
}

// rejectReason is the wire name of a permanent rejection. All other errors are
// transient, and the request is retried.
type rejectReason string

var rejectReasons = map[rejectReason]error{
	"invalid":   ErrInvalid,
	"not found": ErrNotFound,
	"exists":    ErrExists,
	"majority":  ErrMajority,
	"level":     ErrLevel,
	"denied":    ErrJoinDenied,
}

// rejectReasonOf returns the wire name of err, or "" if err is transient.
func rejectReasonOf(err error) rejectReason {
	for name, sentinel := range rejectReasons {
		if errors.Is(err, sentinel) {
			return name
		}
	}
	return ""
}

// err returns the rejection as an error, or nil.
func (c changeResult) err() error {
	if c.Rejection == "" {
		return nil
	}
	sentinel, ok := rejectReasons[c.Rejection]
	if !ok {
		sentinel = ErrInvalid // a reason added by a newer release
	}
	return &rejectedError{sentinel, c.Text}
}

// rejectedError is a rejection from another node. Its text already includes the
// sentinel's.
type rejectedError struct {
	sentinel error
	text     string
}

// Error returns the remote node's message.
func (e *rejectedError) Error() string { return e.text }

// Unwrap returns the sentinel.
func (e *rejectedError) Unwrap() error { return e.sentinel }

// requestChange requests a membership change from the leader, and retries until it is committed, it is
// rejected or ctx is done. The leader may change meanwhile, possibly because of the request.
func (n *Node) requestChange(ctx context.Context, c memberChange) (changeResult, error) {
	ctx, cancel := n.tasks.Bind(ctx)
	defer cancel()
	var last error
	first := "" // the leader of the first attempt
	for attempt := 0; ; attempt++ {
		leader, err := n.awaitLeaderBriefly(ctx)
		if err != nil {
			return changeResult{}, errors.Join(err, last)
		}
		if first = cmp.Or(first, leader); leader != first && c == (memberChange{Action: actTransfer}) {
			return changeResult{Leader: leader}, nil // a transfer without a target accepts any new leader
		}
		result, err := n.changeAt(ctx, leader, c)
		if err == nil {
			return result, result.err()
		}
		if ctx.Err() != nil {
			return changeResult{}, errors.Join(context.Cause(ctx), last)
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
func (n *Node) changeAt(ctx context.Context, leader string, c memberChange) (changeResult, error) {
	if leader == n.cfg.ID {
		return n.changeAsLeader(ctx, c)
	}
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	_, known, _ := n.members.committed()
	for c.Since = max(known, 1); ; {
		result, err := n.sendChange(ctx, leader, c)
		if err != nil || !result.Outdated {
			return result, err
		}
		c.Since = result.Index
	}
}

// sendChange sends a change request to the leader, which must be another node.
func (n *Node) sendChange(ctx context.Context, leader string, c memberChange) (changeResult, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return changeResult{}, err
	}
	response, err := n.transport.Call(ctx, leader, kindChange, body)
	if err != nil {
		return changeResult{}, err
	}
	var result changeResult
	if err := json.Unmarshal(response, &result); err != nil {
		return changeResult{}, fmt.Errorf("%w: decoding the leader's response: %w", ErrCorrupt, err)
	}
	return result, nil
}

// serveChange handles a change request from another member.
func (n *Node) serveChange(ctx context.Context, from string, body []byte) ([]byte, error) {
	if !n.members.has(from) {
		return nil, fmt.Errorf("%q is not a member", from)
	}
	var c memberChange
	if err := json.Unmarshal(body, &c); err != nil {
		return nil, err
	}
	if err := n.checkInstance(ctx, c); err != nil {
		return json.Marshal(changeResult{Rejection: rejectReasonOf(err), Text: err.Error()})
	}
	result, err := n.changeAsLeader(ctx, c)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

// changeAsLeader makes a membership change as the leader, one at a time. A permanent
// rejection is returned in the result, and a transient failure as the error.
func (n *Node) changeAsLeader(ctx context.Context, c memberChange) (changeResult, error) {
	select {
	case n.changing <- struct{}{}:
		defer func() { <-n.changing }()
	case <-ctx.Done():
		return changeResult{}, context.Cause(ctx)
	}
	_, own, _ := n.leadership.current()
	if own.term == 0 {
		return changeResult{}, errNotLeading
	}
	if _, index, _ := n.members.committed(); c.Since != 0 && c.Since < index {
		return changeResult{Outdated: true, Index: index}, nil
	}
	err := n.runChangeSteps(ctx, c)
	if reason := rejectReasonOf(err); reason != "" {
		return changeResult{Rejection: reason, Text: err.Error()}, nil
	}
	_, index, _ := n.members.committed()
	return changeResult{Leader: n.cfg.ID, Term: own.term, Index: index}, err
}

// runChangeSteps applies the steps of a change. Each is based on the configuration
// committed by the previous one, and Raft rejects it if the configuration differs.
func (n *Node) runChangeSteps(ctx context.Context, c memberChange) error {
	switch c.Action {
	case actTransfer:
		return n.transfer(ctx, c.Member)
	case actReadmit:
		return n.writeReadmission(ctx, c)
	}
	for stepped := false; ; stepped = true {
		configuration, index, _ := n.members.committed()
		next, err := n.nextStep(ctx, configuration, c)
		if rejectReasonOf(err) != "" {
			return cmp.Or(n.confirmMembers(ctx, index), err)
		}
		if err != nil || next == nil && stepped {
			return err
		}
		if next == nil {
			return n.confirmMembers(ctx, index)
		}
		if err := n.checkMembershipSupport(ctx, c); err != nil {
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
	if _, err := n.confirmLeadership(ctx); err != nil {
		return err
	}
	if _, now, _ := n.members.committed(); now != index {
		return errors.New("membership changed concurrently")
	}
	return nil
}

// configStep is one Raft configuration change, conditional on the configuration at index.
type configStep func(engine *raft.Raft, index uint64) raft.IndexFuture

// commitStep proposes a step, and waits until it is committed or ctx is done.
func (n *Node) commitStep(ctx context.Context, index uint64, next configStep) error {
	done := make(chan error, 1)
	n.tasks.GoOnRaft(func(context.Context) {
		waiting, over := context.WithCancel(n.tasks.Context())
		defer over()
		n.tasks.Go(func(context.Context) { n.nudgeCommit(waiting) })
		done <- next(n.raft, index).Error()
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// nudgeCommit periodically proposes an empty entry until ctx is done. Raft replicates a
// configuration before adopting it, and drops a new voter's acknowledgment that
// arrives in between. If the quorum needs that voter, the step commits only when
// the voter acknowledges another entry.
func (n *Node) nudgeCommit(ctx context.Context) {
	for {
		select {
		case <-time.After(n.cfg.HeartbeatTimeout / 4):
			_, _ = n.proposer.propose(ctx, nil) // an error here also fails the step
		case <-ctx.Done():
			return
		}
	}
}

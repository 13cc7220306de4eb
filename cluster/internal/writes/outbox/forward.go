package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// Forwarder takes a batch of commands to the leader, and serves such batches there.
type Forwarder struct {
	component.Env
	// Propose proposes commands on this node.
	Propose propose.Func
	// OnCommit is called with the entry in which another leader has committed the commands.
	OnCommit func(leader string, index, term uint64)

	originated atomic.Uint64
}

// Originated returns how many commands this node has routed for itself and its mirrors, including retries.
func (r *Forwarder) Originated() uint64 { return r.originated.Load() }

// Route sends commands to the leader, which may be this node, and waits for their
// results until ctx is done. If propose.WasNotProposed(err) is true, this attempt put none of them
// into the log.
func (r *Forwarder) Route(ctx context.Context, leader string, commands [][]byte) (propose.Result, error) {
	r.originated.Add(uint64(len(commands)))
	if leader == r.Self {
		return r.Propose(ctx, commands)
	}
	ctx, cancel := r.Leaders.WhileLeader(ctx, leader)
	defer cancel()
	response, err := r.Peers.Call(ctx, leader, peer.KindForward, protocol.AppendList(nil, commands))
	if err != nil {
		if call, ok := errors.AsType[*transport.CallError](err); ok && !call.OutcomeUnknown() {
			return propose.Result{}, propose.NotProposed(err)
		}
		return propose.Result{}, err
	}
	result, err := decodeForwarded(response)
	if err == nil {
		err = r.CheckLeaderIndex(result.Index)
	}
	if err == nil {
		r.OnCommit(leader, result.Index, result.Term)
	}
	return result, err
}

// Serve proposes another node's commands, if this node is the leader.
func (r *Forwarder) Serve(ctx context.Context, _ string, body []byte) ([]byte, error) {
	return r.pass(ctx, body, func([]byte) error { return nil }, r.Propose)
}

// Relay takes another node's commands to the leader, unless check rejects one of them.
func (r *Forwarder) Relay(ctx context.Context, leader string, body []byte, check func(command []byte) error) ([]byte, error) {
	return r.pass(ctx, body, check, func(ctx context.Context, commands [][]byte) (propose.Result, error) {
		return r.Route(ctx, leader, commands)
	})
}

// pass decodes and checks another node's commands, gives them to next, and encodes the result.
func (r *Forwarder) pass(ctx context.Context, body []byte, check func(command []byte) error, next propose.Func) ([]byte, error) {
	commands, err := protocol.DecodeList(body)
	if err != nil {
		return nil, err // the caller can infer that nothing was proposed
	}
	level := r.Applied.State().Level
	for _, command := range commands {
		if err := cmp.Or(protocol.Forwardable(command, level), check(command)); err != nil {
			return encodeForwarded(propose.Result{}, propose.NotProposed(err)), nil
		}
	}
	result, err := next(ctx, commands)
	return encodeForwarded(result, err), nil
}

// AwaitApplied waits until this node has applied the entry of a result.
func (r *Forwarder) AwaitApplied(ctx context.Context, result propose.Result) error {
	return r.Applied.AwaitIndex(ctx, result.Index)
}

// The status byte of a response to KindForward.
const (
	forwardOK byte = 0
	// forwardRejected means that the commands were not proposed, for example by a non-leader.
	forwardRejected byte = 1
	// forwardUnknown means that the commands may have been proposed, and the outcome is unknown.
	forwardUnknown byte = 2
)

func encodeForwarded(result propose.Result, err error) []byte {
	if err != nil {
		status := forwardUnknown
		if propose.WasNotProposed(err) {
			status = forwardRejected
		}
		return append([]byte{status}, err.Error()...)
	}
	body := append([]byte{forwardOK}, peer.EncodeNumbers(result.Index, result.Term)...)
	return protocol.AppendAnswers(body, result.Answers)
}

func decodeForwarded(body []byte) (propose.Result, error) {
	if len(body) == 0 {
		return propose.Result{}, fmt.Errorf("%w: empty response from the leader", tree.ErrCorrupt)
	}
	status, rest := body[0], body[1:]
	switch status {
	case forwardOK:
	case forwardRejected:
		return propose.Result{}, propose.NotProposed(fmt.Errorf("rejected by the leader: %s", rest))
	case forwardUnknown:
		return propose.Result{}, fmt.Errorf("the leader could not confirm the commit: %s", rest)
	default:
		return propose.Result{}, fmt.Errorf("%w: unknown status %d in the leader's response", tree.ErrCorrupt, status)
	}
	var result propose.Result
	rest, err := peer.ConsumeNumbers(rest, &result.Index, &result.Term)
	if err != nil {
		return propose.Result{}, err
	}
	result.Answers, err = protocol.DecodeAnswers(rest)
	return result, err
}

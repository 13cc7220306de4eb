package cluster

import (
	"context"
	"errors"

	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// route sends commands to the leader, which may be this node, and waits for their
// results until ctx is done. If certain(err) is true, this attempt put none of them
// into the log.
func (n *Node) route(ctx context.Context, leader string, commands [][]byte) (proposed, error) {
	if leader == n.cfg.ID {
		n.awaitFirstRaise(ctx)
		return n.proposeWithinMemory(ctx, commands)
	}
	ctx, cancel := n.leadership.whileLeads(ctx, leader)
	defer cancel()
	response, err := n.transport.Call(ctx, leader, kindForward, fsm.AppendList(nil, commands))
	if err != nil {
		if call, ok := errors.AsType[*transport.CallError](err); ok && !call.OutcomeUnknown() {
			return proposed{}, notProposedError{err}
		}
		return proposed{}, err
	}
	result, err := decodeForwarded(response)
	if err == nil {
		n.notices.offer(commitNotice{leader: leader, index: result.index, term: result.term})
	}
	return result, err
}

// serveForward proposes another node's commands, if this node is the leader.
func (n *Node) serveForward(ctx context.Context, _ string, body []byte) ([]byte, error) {
	commands, err := fsm.DecodeList(body)
	if err != nil {
		return nil, err // the caller can infer that nothing was proposed
	}
	level := n.applied.State().Level
	for _, command := range commands {
		if err := fsm.Forwardable(command, level); err != nil {
			return encodeForwarded(proposed{}, notProposedError{err}), nil
		}
	}
	n.awaitFirstRaise(ctx)
	result, err := n.proposeWithinMemory(ctx, commands)
	return encodeForwarded(result, err), nil
}

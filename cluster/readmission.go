package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/transport"
)

// A member that has lost its log has forgotten its acknowledgments and its votes.
// It may participate again once a quorum that excludes it has committed a new
// entry, provided it votes only for candidates that have that entry. Every later
// leader then has everything that the member forgot. So the member asks the leader
// to write such an entry.

// awaitReadmission waits until a leader has committed a readmission entry for this member,
// which does not participate in the meantime. It retries until ctx is done or
// another process with the same ID is found.
func (n *Node) awaitReadmission(ctx context.Context, others []string) (changeResult, error) {
	wanted := memberChange{Action: actReadmit, Member: n.cfg.ID, Address: n.cfg.Advertise, Instance: n.instance}
	for first := true; ; first = false {
		var problems []string
		answers, _ := askEach(ctx, n, others, func(ctx context.Context, id string) readmissionResponse { return n.requestReadmission(ctx, id, wanted) })
		for _, answer := range answers { // empty if the node is closing
			if answer.err == nil || errors.Is(answer.err, ErrExists) {
				return answer.changeResult, answer.err
			}
			problems = append(problems, answer.err.Error())
		}
		if first {
			n.log.Warn("readmission needs a quorum of the other voters; retrying", "answers", problems)
		}
		select {
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
			return changeResult{}, fmt.Errorf("waiting for readmission: %w; responses: %q", context.Cause(ctx), problems)
		}
	}
}

// readmissionResponse is one member's response to a readmission request. Only the leader's can succeed.
type readmissionResponse struct {
	changeResult
	err error
}

func (n *Node) requestReadmission(ctx context.Context, id string, wanted memberChange) readmissionResponse {
	answer, err := n.sendChange(ctx, id, wanted)
	if err == nil {
		err = answer.err()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", id, err)
	}
	return readmissionResponse{answer, err}
}

// writeReadmission writes the readmission entry, as the leader. The entry repeats the
// current configuration, so ParallelLog writes it to the leader's disk
// synchronously.
func (n *Node) writeReadmission(ctx context.Context, c memberChange) error {
	configuration, index, _ := n.members.committed()
	server, known := serverOf(configuration, c.Member)
	if !known {
		return fmt.Errorf("%w: the cluster has no member %q", ErrNotFound, c.Member)
	}
	n.members.learnAddresses(map[string]string{c.Member: c.Address})
	return n.commitStep(ctx, index, moveTo(server.ID, string(server.Address)))
}

// checkInstance rejects a readmission while another process with the member's ID is
// running. Every member that receives the request checks this, because that process
// may be the leader.
func (n *Node) checkInstance(ctx context.Context, c memberChange) error {
	if c.Action != actReadmit {
		return nil
	}
	// The old address may not respond, and the requester waits only one election timeout.
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout/2)
	defer cancel()
	addresses := n.members.addresses(c.Member)
	instances, _ := askEach(ctx, n, addresses, func(ctx context.Context, address string) string {
		answer, _ := transport.Ask(ctx, n.cfg.Network, n.cfg.ID, address, kindInstance, []byte(c.Member))
		return string(answer) // empty if the peer is unreachable or has another ID
	})
	for i, instance := range instances {
		if instance != "" && instance != c.Instance {
			return fmt.Errorf("%w: member %q is already running at %s; stop it first, or give this node a different ID", ErrExists, c.Member, addresses[i])
		}
	}
	return nil
}

// serveInstance returns this node's instance token, if the node has the requested ID.
func (n *Node) serveInstance(_ context.Context, _ string, id []byte) ([]byte, error) {
	if string(id) != n.cfg.ID {
		return nil, nil
	}
	return []byte(n.instance), nil
}

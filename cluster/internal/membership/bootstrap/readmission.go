package bootstrap

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/tree"
)

// A member that has lost its log has forgotten its acknowledgments and its votes.
// It may participate again once a quorum that excludes it has committed a new
// entry, provided it votes only for candidates that have that entry. Every later
// leader then has everything that the member forgot. So the member asks the leader
// to write such an entry.

// readmitAfterLogLoss readmits a probing member, whose Raft is already running.
func (s *Starter) readmitAfterLogLoss(ctx context.Context, inject InjectCommit) error {
	s.Log.Warn("this member has no Raft log, but the cluster exists; waiting for a quorum of the other voters to readmit it")
	if err := s.storeExists(); err != nil {
		return err
	}
	readmitted, err := s.AwaitReadmission(ctx)
	if err == nil {
		err = s.BootID.Adopt(readmitted.Identity)
	}
	if err == nil {
		err = s.Voting.RecordAdmission(readmitted.Leader, readmitted.Term, readmitted.Index)
	}
	if err != nil {
		return err
	}
	s.BootID.TrustAll() // matters after a withdrawal, in a cluster without an identity
	// Raft learns the new term from an injected leader heartbeat.
	if inject(ctx, readmitted.Leader, 0, readmitted.Term); ctx.Err() == nil {
		s.Voting.Admit()
		s.Log.Info("readmitted to the cluster; catching up from the leader", "leader", readmitted.Leader)
	}
	return nil
}

// AwaitReadmission waits until a leader has committed a readmission entry for this member,
// which does not participate in the meantime. It retries until ctx is done or
// another process with the same ID is found. The leader may be unknown to this member, so it
// asks the members that it knows for the others between attempts.
func (s *Starter) AwaitReadmission(ctx context.Context) (reconfig.Result, error) {
	change := reconfig.Change{Action: reconfig.Readmit, Member: s.Self, Address: s.Advertise, Instance: s.instance}
	for first := true; ; first = false {
		var problems []string
		others := s.Members.Others(s.Self)
		responses, _ := peer.All(ctx, s.Peers, others, func(ctx context.Context, id string) (r readmissionResponse) {
			if r.Result, r.err = reconfig.Send(ctx, s.Peers, id, change); r.err == nil {
				r.err = r.Err()
			}
			if r.err != nil {
				r.err = fmt.Errorf("%s: %w", id, r.err)
			}
			return r
		})
		for _, response := range responses { // empty if the node is closing
			if response.err == nil || errors.Is(response.err, tree.ErrExists) {
				return response.Result, response.err
			}
			problems = append(problems, response.err.Error())
		}
		if first {
			s.Log.Warn("readmission needs a quorum of the other voters; retrying", "answers", problems, "hint", readmissionHint)
		}
		s.learnFromAll(ctx, others)
		if s.probe.pause(ctx, retryInterval); ctx.Err() != nil {
			return reconfig.Result{}, fmt.Errorf("waiting for readmission: %w; responses: %q", context.Cause(ctx), problems)
		}
	}
}

// readmissionHint covers an operator who is rebuilding a lost cluster while one of its members still runs.
const readmissionHint = "start the voters that are down; to replace that cluster instead, stop all its members, " +
	"move this node's data directory aside and restart it"

// readmissionResponse is one member's response to a readmission request. Only the leader's can succeed.
type readmissionResponse struct {
	reconfig.Result
	err error
}

// ServeInstance returns this node's instance token, if the node has the requested ID.
func (s *Starter) ServeInstance(_ context.Context, _ string, id []byte) ([]byte, error) {
	if string(id) != s.Self {
		return nil, nil
	}
	return []byte(s.instance), nil
}

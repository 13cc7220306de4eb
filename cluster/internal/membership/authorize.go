package membership

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/transport"
)

// A certificate proves an ID, but a removed member still has its certificate. So
// the ID is also checked against the membership. A non-member may ask whether it is
// a member (package join), and for terms and feature levels, but cannot write or send
// Raft RPCs.

// Authorized reports whether to accept RPCs from a peer. Members and the current leader
// are accepted. While no leader is known, every authenticated peer is accepted,
// because the local configuration may be stale and lack the leader itself. A
// candidate counts as having no leader, although Raft may still report the previous
// one.
func (v *View) Authorized(id string) bool {
	leader := v.raft.Leader()
	return leader == "" || v.raft.State() == raft.Candidate || leader == id || v.Has(id)
}

// MembersOnly wraps a handler so that it rejects the peers that Authorized does not accept.
func (v *View) MembersOnly(serve transport.Handler) transport.Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		if !v.Authorized(from) {
			return nil, fmt.Errorf("%q is not a member", from)
		}
		return serve(ctx, from, body)
	}
}

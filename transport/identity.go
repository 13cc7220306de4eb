package transport

import (
	"fmt"
	"strings"
)

// Two bootstraps with the same members have the same cluster ID. Nodes tell them apart by an
// identity, which the handshake carries in a way that earlier releases ignore:
//
//  1. The listening node puts its identity into the message of its acceptance.
//  2. The dialing node hangs up, before it sends anything else, if that conflicts with its own.
//  3. Otherwise, if the two differ, the listening node may yet get an identity that conflicts. The
//     dialing node then dials again and appends its own to the request. Earlier releases would
//     reject that field, but step 1 has shown that this node is not one of them.

// Identity says which bootstrap of its cluster a node's state is from. Its methods are called
// concurrently and must not block.
type Identity interface {
	// Claim returns what the node reports to its peers, in at most 200 bytes. It may be empty.
	// After it changes, call [Transport.CloseConflicting].
	Claim() string
	// Conflicts reports whether a peer with the given claim is from another bootstrap.
	Conflicts(claim string) bool
}

// identityPrefix begins the message of an acceptance that reports an identity.
const identityPrefix = "identity "

// acceptance returns the message with which this node accepts the request p on c.
func (t *Transport) acceptance(c *conn, p handshakeRequest) string {
	if t.cfg.Identity == nil {
		return ""
	}
	c.identity.Store(&p.identity) // first, so that a concurrent change is either reported or closes c
	return identityPrefix + t.cfg.Identity.Claim()
}

// checkIdentity compares this node's identity with that in the acceptance of p. It returns the
// identity with which to dial again, or "" if c can be used.
func (t *Transport) checkIdentity(c *conn, p handshakeRequest, acceptance string) (redial string, err error) {
	peer, reported := strings.CutPrefix(acceptance, identityPrefix)
	if !reported || t.cfg.Identity == nil || p.stream == streamMirrorFeed { // a feed begins with the member's status
		return "", nil
	}
	c.identity.Store(&peer)
	switch own := t.cfg.Identity.Claim(); {
	case t.cfg.Identity.Conflicts(peer):
		return "", fmt.Errorf("%w: the listening node has the identity %q, the dialing node %q", ErrWrongIdentity, peer, own)
	case own != peer && p.identity == "":
		return own, nil
	}
	return "", nil
}

// CloseConflicting closes the connections whose peers conflict with the current [Config].Identity.
func (t *Transport) CloseConflicting() {
	t.closeWhere(func(c *conn) bool {
		peer := c.identity.Load()
		return peer != nil && t.cfg.Identity.Conflicts(*peer)
	})
}

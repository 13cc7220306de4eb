package transport

import (
	"errors"
	"fmt"
)

// Handshake rejections. The dialing node can match them with [errors.Is] in the
// error from Call or Dial. The rejecting node logs the same errors.
var (
	// ErrWrongCluster means that the peer has a different cluster ID.
	ErrWrongCluster = errors.New("cluster ID mismatch (check that both nodes have the same cluster name and initial peers)")

	// ErrWrongIdentity means that the peer has the same cluster ID, but its state is from another
	// bootstrap; see [Identity]. Only the dialing node reports it.
	ErrWrongIdentity = errors.New("the peer belongs to another bootstrap of the cluster")

	// ErrWrongNode means that a node with a different ID listens at the address,
	// usually because the address is out of date.
	ErrWrongNode = errors.New("a different node is listening at this address")

	// ErrUnknownPeer means that the dialed node does not recognize the dialing node as
	// a member.
	ErrUnknownPeer = errors.New("the dialing node is not a recognized cluster member")

	// ErrVersion means that the peer uses an unsupported protocol version.
	ErrVersion = errors.New("protocol version mismatch")

	// ErrBusy means that the peer has reached its connection limit or its Raft is not
	// running. A retry may succeed.
	ErrBusy = errors.New("peer is not accepting connections now")
)

// Errors from listening, dialing and calling.
var (
	// ErrClosed is returned by calls that start after, or are interrupted by,
	// [Transport.Close].
	ErrClosed = errors.New("transport is closed")

	// ErrAddressInUse is returned by [Open] if Config.Listen is already in use. The
	// operating system's error is wrapped too.
	ErrAddressInUse = errors.New("address is in use")

	// ErrConfig means that the configuration is invalid. The message names every
	// invalid field.
	ErrConfig = errors.New("invalid transport configuration")

	// ErrPlaintext is returned when [Loopback], the default Network, is asked to listen
	// on or dial a non-loopback address.
	ErrPlaintext = errors.New("plaintext is allowed only on loopback addresses")

	// ErrNoAddress means that Config.Resolve has no address for the called node.
	ErrNoAddress = errors.New("no address is known for the node")

	// ErrNoHandler means that the called node has no handler for the request's kind,
	// perhaps because it is still starting. No handler has seen the request.
	ErrNoHandler = errors.New("node has no handler for this kind of request")

	// ErrTooLarge means that a body exceeds the receiver's Config.MaxBodyBytes. An
	// oversized request is not sent. With an oversized response, the handler has run
	// and its response is lost.
	ErrTooLarge = errors.New("body is too large")

	// ErrMalformed means that the peer sent data that is corrupt, violates the protocol
	// or belongs to another protocol.
	ErrMalformed = errors.New("peer sent malformed data")

	// ErrConnLost means that the connection closed before the response arrived.
	ErrConnLost = errors.New("connection lost")
)

// CallError is the error type of [Transport.Call]. It wraps the cause, which can be
// tested with [errors.Is] and [errors.As]:
//
//	cause                  Sent    OutcomeUnknown   meaning
//	ErrNoAddress           false   false            Config.Resolve has no address
//	ErrWrongCluster, ...   false   false            the handshake was rejected
//	ErrTooLarge            false   false            the request is too large
//	a network error        false   false            the dial or handshake failed
//	ErrNoHandler           true    false            no handler for this kind
//	*RemoteError           true    false            the handler returned an error
//	ErrTooLarge            true    true             the response is too large
//	ErrConnLost            either  if sent          the connection closed
//	the context's error    either  if sent          the caller gave up
//	ErrClosed              either  if sent          this transport was closed
type CallError struct {
	// To is the ID of the called node.
	To string

	// Kind is the kind of the request.
	Kind Kind

	// Sent reports whether the request may have left this node. If it is false, no
	// handler has seen the request and none will.
	Sent bool

	// Err is the cause. It is never nil.
	Err error
}

// Error returns a message with the called node, whether the request was sent, and the
// cause. It has the request's kind only if the node has responded to it.
func (e *CallError) Error() string {
	switch {
	case e.Sent && e.Reached():
		return fmt.Sprintf("request of kind %d to node %q (sent): %v", e.Kind, e.To, e.Err)
	case e.Sent:
		return fmt.Sprintf("request to node %q was sent, but failed: %v", e.To, e.Err)
	}
	return fmt.Sprintf("request to node %q was not sent: %v", e.To, e.Err)
}

// Unwrap returns e.Err.
func (e *CallError) Unwrap() error { return e.Err }

// OutcomeUnknown reports whether the handler may have run with an unknown result.
// It is false if the request was not sent, the node has no handler for it, or the
// handler returned an error.
func (e *CallError) OutcomeUnknown() bool {
	if _, responded := errors.AsType[*RemoteError](e.Err); responded {
		return false
	}
	return e.Sent && !errors.Is(e.Err, ErrNoHandler)
}

// Reached reports whether the failure proves that the called node is running. That
// is the case for a [*RemoteError], [ErrNoHandler], [ErrUnknownPeer], [ErrVersion]
// and [ErrBusy], and when either node rejected the other's certificate.
func (e *CallError) Reached() bool {
	_, responded := errors.AsType[*RemoteError](e.Err)
	return responded || certificateRejected(e.To, e.Err) || errors.Is(e.Err, ErrNoHandler) ||
		errors.Is(e.Err, ErrUnknownPeer) || errors.Is(e.Err, ErrVersion) || errors.Is(e.Err, ErrBusy)
}

// RemoteError is an error returned by the handler on the called node. Only the
// message is transmitted, so a handler must encode structured errors in its
// response.
type RemoteError struct {
	// Text is the handler's error message, truncated to [MaxErrorBytes].
	Text string
}

// Error returns e.Text.
func (e *RemoteError) Error() string { return e.Text }

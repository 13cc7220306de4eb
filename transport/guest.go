package transport

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A guest is a node that has not joined. It knows an address, but not the node ID
// or cluster ID there. It may send one request per connection, of a kind registered
// with HandleGuests.
const (
	// maxGuestBytes limits the body of a guest's request and of its response.
	maxGuestBytes = 64 << 10
	// maxGuests limits concurrent guest requests. Further ones get an error. Guests do
	// not count towards Config.MaxConns.
	maxGuests = 16
	// guestTimeout is the timeout of a guest handler. It is long because a join
	// request may have to wait for an election.
	guestTimeout = 30 * time.Second
)

// Ask sends one request to the node at address on behalf of a node that has not
// joined the cluster (a guest), and returns the response of the handler registered
// with [Transport.HandleGuests]. It uses a new connection and blocks until the
// response arrives or ctx is done. The request and the response are each limited to
// 64 KiB.
//
// The argument from is the caller's node ID, which is authenticated only with
// [TLS]. A nil network means [Loopback]. A [*RemoteError] means that the handler
// returned an error or that the node is already serving 16 guests. Any other error
// means that no handler's response was received.
func Ask(ctx context.Context, network Network, from, address string, kind Kind, body []byte) ([]byte, error) {
	if network == nil {
		network = Loopback
	}
	if err := validName("from", from); err != nil {
		return nil, wrapConfig(err)
	}
	d := newDialer(network, hclog.NewNullLogger())
	defer d.close()
	var c net.Conn
	err := d.connect(ctx, address, func(ctx context.Context, dialed net.Conn) error {
		if _, err := sendHandshake(ctx, dialed, handshakeRequest{stream: streamGuest, maxBody: maxGuestBytes, from: from}); err != nil {
			dialed.Close()
			return fmt.Errorf("handshake at %s: %w", address, err)
		}
		c = dialed
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.SetDeadline(longAgo) })()
	response, err := exchange(c, frame{typ: frameRequest, kind: kind, id: 1, body: body})
	return response, causeOr(ctx, err)
}

// exchange sends one request on c and reads the response.
func exchange(c net.Conn, request frame) ([]byte, error) {
	w := bufio.NewWriter(c)
	if err := writeFrame(w, request); err != nil {
		return nil, err
	}
	if err := w.Flush(); err != nil {
		return nil, err
	}
	f, err := readFrame(bufio.NewReader(c), maxGuestBytes)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrConnLost, err)
	case f.typ == frameResponse && f.id == request.id:
		return f.body, nil
	case f.typ == frameFailure && f.id == request.id:
		failed, err := decodeFailure(f.body)
		if err != nil {
			return nil, err
		}
		return nil, failed.err()
	}
	return nil, fmt.Errorf("%w: unexpected frame of type %d in response to a non-member request", ErrMalformed, f.typ)
}

// HandleGuests registers h for requests of the given kind that nodes outside the
// cluster send with [Ask]. A nil h removes the handler. Membership and cluster ID
// are not checked for these requests, so h must authorize the caller itself. It
// runs like any [Handler], and its context times out after 30 seconds.
func (t *Transport) HandleGuests(kind Kind, h Handler) { t.guestHandlers[kind].Store(&h) }

// serveGuest serves a guest's single request and closes the connection.
func (t *Transport) serveGuest(c *conn, p handshakeRequest) {
	defer c.Close()
	c.SetDeadline(time.Now().Add(t.handshakeTimeout()))
	if oldest := t.addPending(c); oldest != nil {
		oldest.Close() // an idle guest counts as a pending handshake
	}
	request, err := readFrame(bufio.NewReader(c), maxGuestBytes)
	if !t.removePending(c) || err != nil || request.typ != frameRequest {
		return
	}
	reply := frame{typ: frameResponse, kind: request.kind, id: request.id}
	response, failed := t.handleGuest(p, request)
	if reply.body = response; failed != nil {
		reply.typ, reply.body = frameFailure, failed.encode()
	}
	c.SetDeadline(time.Now().Add(t.handshakeTimeout()))
	w := bufio.NewWriter(c)
	if writeFrame(w, reply) == nil {
		_ = w.Flush() // on failure the guest retries
	}
}

func (t *Transport) handleGuest(p handshakeRequest, request frame) ([]byte, *failure) {
	select {
	case t.guests <- struct{}{}:
		defer func() { <-t.guests }()
	default:
		return nil, &failure{code: failedHandler, text: fmt.Sprintf("%v: already serving %d non-member requests; retry later", ErrBusy, maxGuests)}
	}
	ctx, cancel := context.WithTimeout(t.ctx, guestTimeout)
	defer cancel()
	return respond(ctx, t.guestHandlers[request.kind].Load(), p.from, request.body, min(p.maxBody, maxGuestBytes))
}

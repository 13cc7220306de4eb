package transport

import (
	"context"
	"fmt"
	"io"
	"net"
)

// ReplicationHandler serves a connection from [Transport.DialReplication] on its own goroutine. It
// must return when ctx is done or the connection fails. The transport then closes the connection.
type ReplicationHandler func(ctx context.Context, from string, c net.Conn)

// HandleReplication makes the transport accept replication streams, which it rejects with [ErrBusy]
// until then. Like a Raft connection, a stream is open only to a peer that Config.Heeded accepts:
// once it does not, reading returns io.EOF.
func (t *Transport) HandleReplication(serve ReplicationHandler) { t.replication.Store(&serve) }

// DialReplication opens a replication stream to the node with the given ID. The content of the
// stream is up to the caller, who must close it. DialReplication blocks until the handshake is
// complete or ctx is done, for at most Config.HandshakeTimeout. The error wraps [ErrVersion] if the
// node's release has no such streams.
func (t *Transport) DialReplication(ctx context.Context, id string) (net.Conn, error) {
	c, _, err := t.dial(ctx, id, streamReplication)
	if err != nil {
		return nil, fmt.Errorf("replication stream to node %q: %w", id, err)
	}
	return c, nil
}

// heededConn is an incoming connection that ends when its peer is no longer authorized.
type heededConn struct{ *conn }

// Read implements net.Conn.
func (c heededConn) Read(b []byte) (int, error) {
	n, err := c.conn.Read(b)
	if !c.t.cfg.Heeded(c.peer) { // c.peer was set before the connection was handed over
		return 0, io.EOF
	}
	return n, err
}

package transport

import "sync/atomic"

// Stats holds a transport's traffic counters. Byte counts cover both Raft and RPC
// traffic and exclude TLS overhead.
type Stats struct {
	// Conns is the number of open connections, incoming and outgoing.
	Conns int
	// Received and Sent are the total bytes since [Open].
	Received, Sent uint64
}

// Stats returns the current counters. It may be called at any time, even after
// Close.
func (t *Transport) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stats{Conns: len(t.mu.conns), Received: t.received.Load(), Sent: t.sent.Load()}
}

// traffic counts bytes.
type traffic struct{ received, sent atomic.Uint64 }

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.t.received.Add(uint64(n))
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.t.sent.Add(uint64(n))
	return n, err
}

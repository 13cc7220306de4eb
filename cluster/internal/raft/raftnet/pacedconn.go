package raftnet

import (
	"bufio"
	"net"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/internal/receipts"
)

// pacedConn is an outgoing Raft connection whose writes wait for the member's receipts, until the read deadline.
// One goroutine uses it at a time.
type pacedConn struct {
	net.Conn
	in     *bufio.Reader
	member raft.ServerID
	links  *links
	// request is nil until a request is large enough for a receipt. head counts its bytes until then.
	request *transfer
	head    int
	// reading is the goroutine that reads the receipts of request. It owns in while it runs.
	reading sync.WaitGroup
}

func newPacedConn(conn net.Conn, member raft.ServerID, links *links) *pacedConn {
	return &pacedConn{Conn: conn, in: bufio.NewReader(conn), member: member, links: links}
}

func (c *pacedConn) Write(p []byte) (written int, err error) {
	if c.request == nil {
		if c.head+len(p) < receipts.Bytes {
			c.head += len(p)
			return c.Conn.Write(p)
		}
		request := newTransfer(c.links, c.member, c.head)
		c.request = request
		c.reading.Go(func() { request.end(c.readReceipts(request)) })
	}
	for err == nil && written < len(p) {
		var n int
		if n, err = c.request.reserve(len(p) - written); err == nil {
			n, err = c.Conn.Write(p[written : written+n])
			written += n
		}
	}
	return written, err
}

// readReceipts runs until the response begins, the connection's deadline passes or it is closed.
func (c *pacedConn) readReceipts(request *transfer) error {
	c.links.transfers.Add(1)
	defer c.links.transfers.Add(-1)
	for {
		next, err := c.in.ReadByte()
		if err != nil {
			return err
		}
		if next != receipts.Marker {
			return c.in.UnreadByte()
		}
		if err := request.confirm(); err != nil {
			return err
		}
	}
}

// Read ends the request, and reads the response without the receipts.
func (c *pacedConn) Read(p []byte) (int, error) {
	c.reading.Wait()
	request := c.request
	c.request, c.head = nil, 0
	if request != nil {
		measured, err := request.result()
		if err != nil {
			return 0, err
		}
		c.links.set(c.member, measured)
	}
	return c.in.Read(p)
}

func (c *pacedConn) Close() error {
	defer c.reading.Wait()
	return c.Conn.Close()
}

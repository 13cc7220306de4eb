package batches

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"sync/atomic"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// One read from a connection in faultEvery is lost, one is cut short, and one is delayed by up to maxDelay.
// The delay can outlast the time after which the client repeats a call at another node.
const faultEvery, maxDelay = 20, clientTimeout / 2

// diceClient is the number of the client whose random source draws the faults. No caller has it.
const diceClient = 499

// writeCall matches a write in a batch.
var writeCall = regexp.MustCompile(`"method":"(PUT|POST)"`)

// network disturbs the responses to the client. The client sends batches only through an *http.Transport,
// so the faults are in its connections.
type network struct {
	// sent counts the attempts of batches of writes, and lost those of which a fault has discarded a result.
	// final counts the refusals that a node has made final.
	sent, lost, final atomic.Int64
}

// transport returns a transport whose connections have faults.
func (n *network) transport(f *world.Fleet) *http.Transport {
	transport, dice := f.Transport(), f.NewClient(diceClient).Fork()
	f.T.Cleanup(transport.CloseIdleConnections)
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, protocol, address string) (net.Conn, error) {
		conn, err := dial(ctx, protocol, address)
		if err != nil {
			return nil, err
		}
		open, end := context.WithCancel(context.Background())
		return &faultyConn{Conn: conn, network: n, dice: dice, open: open, end: end}, nil
	}
	return transport
}

// faultyConn is a connection of the client to a node.
type faultyConn struct {
	net.Conn
	network *network
	dice    *world.Client
	// open is done once the connection is closed, which ends a delay.
	open context.Context
	end  context.CancelFunc
	// writes reports whether the current request is a batch of writes.
	writes atomic.Bool
}

func (c *faultyConn) Write(p []byte) (int, error) {
	line, _, _ := bytes.Cut(p, []byte("\r\n"))
	if bytes.HasSuffix(line, []byte(" HTTP/1.1")) {
		writes := bytes.Contains(line, []byte(api.BatchRoute)) && writeCall.Match(p)
		c.writes.Store(writes)
		if writes {
			c.network.sent.Add(1)
		}
	}
	return c.Conn.Write(p)
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 {
		return n, err
	}
	c.network.final.Add(int64(bytes.Count(p[:n], []byte(`"final":true`))))
	switch c.dice.Random.IntN(faultEvery) {
	case 0:
		return c.cut(p[:n], 0)
	case 1:
		return c.cut(p[:n], c.dice.Random.IntN(n))
	case 2:
		world.Sleep(c.open, c.dice.UpTo(maxDelay))
	}
	return n, err
}

// cut ends the connection after the first kept bytes of received.
func (c *faultyConn) cut(received []byte, kept int) (int, error) {
	if c.writes.Load() && bytes.Contains(received[kept:], []byte(`"status":`)) {
		c.network.lost.Add(1)
	}
	c.Close()
	return kept, io.EOF
}

func (c *faultyConn) Close() error {
	c.end()
	return c.Conn.Close()
}

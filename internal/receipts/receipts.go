// Package receipts defines how a member confirms the bytes of a Raft RPC while it reads them. Package transport
// sends the receipts, and the leader paces its requests by them. The constants are a wire format.
package receipts

import (
	"net"
	"time"
)

const (
	// Marker is one receipt. No MessagePack value, and so no response of Raft, begins with this byte.
	Marker = 0xc1
	// Bytes is how much of a request one receipt confirms. A heartbeat is shorter, and so has no receipt.
	Bytes = 1 << 10
)

// Dialer is implemented by the stream layer of package transport.
type Dialer interface {
	// DialWithReceipts opens a Raft connection to a node, and asks for receipts.
	// If they are granted, they precede each response, and the caller must read that response before its next request.
	DialWithReceipts(id string, timeout time.Duration) (conn net.Conn, granted bool, err error)
}

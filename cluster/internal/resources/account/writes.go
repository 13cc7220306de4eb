package account

import (
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
)

// The write queue is not a Job: its writes neither wait for memory nor are shed. It has a buffer
// beside the capacity, so that reads and watches cannot stop writes however full the account is.
// What exceeds the buffer counts against the capacity.

// SetWriteBuffer sets the size of the write queue's buffer. Call it before the account is used.
func (a *Account) SetWriteBuffer(bytes int64) { a.writeBuffer = bytes }

// buffered returns the part of the queued writes that is in the buffer.
func (a *Account) buffered() int64 { return min(a.mu.used[Writes], a.writeBuffer) }

// load returns the memory that counts against the capacity.
func (a *Account) load() int64 { return a.mu.used.Total() - a.buffered() }

// AdmitWrite charges a queued write if it fits in the buffer, or leaves half of the capacity free for
// reads. It does not block. Otherwise it fails with ErrBusy.
func (a *Account) AdmitWrite(bytes int64) error {
	a.lock()
	defer a.mu.Unlock()
	queued := a.mu.used[Writes]
	if queued+bytes > a.writeBuffer && a.mu.used.Total()+bytes-a.writeBuffer > a.mu.capacity/2 {
		a.mu.rejected++
		return fmt.Errorf("%w: write queue is full: %d bytes are queued, and this node has no memory free for %d more; retry later", errs.ErrBusy, queued, bytes)
	}
	a.mu.used[Writes] += bytes
	return nil
}

// ChargeWrites adds bytes to the queued writes, whether or not they fit. A negative number releases memory.
func (a *Account) ChargeWrites(bytes int64) {
	a.lock()
	defer a.mu.Unlock()
	if a.mu.used[Writes] += bytes; bytes < 0 {
		a.released()
	}
}

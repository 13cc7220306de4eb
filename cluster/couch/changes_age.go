package couch

import (
	"context"
	"errors"
	"time"
)

// errAged ends a feed that has reached Config.MaxStreamAge.
var errAged = errors.New("the feed has reached its maximum age")

// reconnectTime is how long the client of an aged feed may take to open the next one without missing a deletion.
const reconnectTime = 30 * time.Second

// coverReconnect writes, after reconnectTime, the tombstones that the feed would have written if it had stayed
// open. A deletion that bypasses this package gets a tombstone only from an open feed, so the client would otherwise
// never learn of one that falls between two of its requests. The next request may go to another node, so
// it cannot take over this feed's tree.
//
// The timer outlives the request. If the node has stopped by then, it does nothing.
func (f *feed) coverReconnect() {
	h, db, before := f.handler, f.call.db, f.current
	memory, r := h.gate.Begin(nil, f.call.r.WithContext(context.Background()))
	memory.Keep(before)
	time.AfterFunc(reconnectTime, func() {
		defer memory.End()
		ctx, cancel := context.WithTimeout(r.Context(), Timeout)
		defer cancel()
		t, err := h.node.ReadAt(ctx, before.Revision())
		if err != nil {
			return
		}
		// The tombstones record what others have deleted, so they need no permission of the feed's caller.
		db.access = new(writeAccess)
		db.reserve = func(bytes int64) { _ = memory.Buffer(ctx, bytes) } // after a failure, the write fails too
		_, gone := db.changedBetween(before, t)
		h.write(ctx, db, gone)
	})
}

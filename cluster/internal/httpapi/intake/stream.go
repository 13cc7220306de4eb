package intake

import (
	"cmp"
	"io"
	"math/rand/v2"
	"net/http"
	"time"
)

// DefaultMaxStreamAge is the default for the MaxStreamAge fields of packages web and couch.
const DefaultMaxStreamAge = 5 * time.Minute

// StreamAge returns how long one stream stays open: a random time in the last fifth of limit, so that
// clients which connected together drift apart. A limit of zero or less means DefaultMaxStreamAge.
func StreamAge(limit time.Duration) time.Duration {
	limit = cmp.Or(max(limit, 0), DefaultMaxStreamAge)
	return limit - rand.N(limit/5+1)
}

// maxDiscarded is the most that DiscardBody reads, in bytes.
const maxDiscarded = 64 << 10

// DiscardBody keeps the unread body of r from stalling a streamed response. Call it before the response
// begins, and call stop before the handler returns.
//
// An HTTP/1 server reads the rest of a body before it sends the header of the response, unless that is the last
// response of its connection. It also notices a disconnect only while it reads, or after the end of the body.
func DiscardBody(w http.ResponseWriter, r *http.Request) (stop func()) {
	if r.ContentLength == 0 || r.ProtoMajor != 1 {
		return func() {}
	}
	w.Header().Set("Connection", "close")
	control := http.NewResponseController(w)
	err := control.SetReadDeadline(time.Time{})
	if err != nil {
		return func() {} // nothing could interrupt a read, so only a failed write reveals a disconnect
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscarded) // the server cancels the request if the connection fails
	}()
	return func() {
		_ = control.SetReadDeadline(time.Now()) // this also ends the server's own read after the handler
		<-done
	}
}

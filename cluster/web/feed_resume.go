package web

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/eventframe"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/web/api"
)

// A feed keeps nothing about a stream that has ended, and reads no history. To spare a client the reset after an aged
// stream, that stream's last ID has a hash of the client's result. The next stream, on any node, is authorized and evaluates
// its selection as always. It omits its first result only if that has the same hash.
//
// The hash covers exactly what a reset would send, and neither the caller's name nor its query. It therefore needs no secret:
// the ID tells a client nothing that it has not received, and the response to a forged ID tells it less than the reset.

// resultHashLevel is the feature level from which an ID may have a hash. A node of v0.11.0 responds to such an ID with
// status 400, after which an EventSource gives up.
const resultHashLevel = 10

// keepsResult reports whether c is a request of a feed whose client keeps its result between streams.
func (c *call) keepsResult() bool {
	return c.selected != nil && (c.r.Header.Get(api.ResumeParameter) == "true" || c.r.URL.Query().Get(api.ResumeParameter) == "true")
}

// hashOf returns the hash of what result writes, or "" if that fails or the stream ends.
func (f *follower) hashOf(result jsonwrite.Content) string {
	err := f.h.framing.acquire(f.ctx)
	if err != nil {
		return ""
	}
	defer f.h.framing.release()
	hash := sha256.New()
	err = result.Stream(hash)
	if err != nil {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(hash.Sum(nil))
}

// idWithHash returns the ID with which a client that has result resumes at p, or "" if there can be none.
func (f *follower) idWithHash(p cluster.Position, result jsonwrite.Content) string {
	identity := f.c.w.Header().Get(api.IdentityHeader)
	if identity == "" || f.h.node.Status().Level < resultHashLevel {
		return ""
	}
	hash := f.hashOf(result)
	if hash == "" {
		return ""
	}
	return fmt.Sprint(p.Revision, "-", identity, timeSeparator, p.Time, timeSeparator, hash)
}

// clientHas reports whether result belongs to the first event of the stream, and the client has shown that it has that result.
func (f *follower) clientHas(result jsonwrite.Content) bool {
	return !f.begun && f.from.hash != "" && f.hashOf(result) == f.from.hash
}

// sendUnchanged sends the first event in place of a reset, to a client that has its result.
func (f *follower) sendUnchanged(event cluster.Event) error {
	event.Reset = false
	frame := eventframe.Mark(api.EventSynced, event.Revision, true, nil)
	if f.c.delta {
		frame = eventframe.Event(event, func(j *jsonwrite.Writer) { j.Text(`,"patch":[]`) }, nil)
	}
	return f.send(event, false, func() (jsonwrite.Content, int64) { return frame, 0 })
}

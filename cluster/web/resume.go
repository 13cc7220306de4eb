package web

import (
	"cmp"
	"context"
	"math/rand/v2"
	"strconv"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
)

// resume returns the position that the client last saw on any node, or nil. It waits for the local node
// to reach that revision, so that the client never sees an older state. A node that lags too far behind
// times out. If the revision is from another cluster, it returns nil and reset.
func (h *handler) resume(ctx context.Context, c *call) (since *cluster.Position, reset bool, err error) {
	since, seen, err := c.lastPosition()
	if err != nil || since == nil {
		return nil, false, err
	}
	if seen.identity != "" {
		_, err = h.node.ReadAt(ctx, 0) // a node that has caught up knows the identity
		own := h.reportIdentity(c.w)
		if err != nil || own != "" && own != seen.identity {
			return nil, true, err
		}
	}
	// Any other client times out, because it may discard a reset with a lower revision.
	if (since.Time != 0 || c.isEventSource()) && h.neverIssued(ctx, since.Revision) {
		if since.Time == 0 {
			return nil, true, nil
		}
		return since, false, nil // the node's watch reports the rollback
	}
	_, err = h.node.ReadAt(ctx, since.Revision)
	return since, false, err
}

// eventOrigin is what a client knows about its last event besides the position. Each field may be empty.
type eventOrigin struct {
	// identity is that of the cluster, and hash that of a feed's result.
	identity, hash string
}

// lastPosition returns the position of the client's last event or nil, and its origin.
func (c *call) lastPosition() (*cluster.Position, eventOrigin, error) {
	revision, origin, err := c.lastEventID()
	if err != nil || revision == nil {
		return nil, eventOrigin{}, err
	}
	identity, text, _ := strings.Cut(origin, timeSeparator)
	text, hash, _ := strings.Cut(text, timeSeparator)
	text = cmp.Or(text, c.r.Header.Get(api.TimeHeader), "0")
	time, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return nil, eventOrigin{}, requestparse.Invalid("the time %.40q in %s or in the event ID is not a non-negative integer", text, api.TimeHeader)
	}
	identity = cmp.Or(identity, c.r.Header.Get(api.IdentityHeader))
	return &cluster.Position{Revision: *revision, Time: int64(time)}, eventOrigin{identity, hash}, nil
}

// neverIssued reports whether the cluster as a whole is known not to have reached revision.
func (h *handler) neverIssued(ctx context.Context, revision uint64) bool {
	if local, err := h.node.ReadAt(ctx, 0); err != nil || local.Revision() >= revision {
		return false
	}
	latest, err := h.node.Read(ctx)
	return err == nil && latest.Revision() < revision
}

// isEventSource reports whether the request is as an EventSource sends it. Such a client cannot send
// the identity header, and returns only the id of its last event.
func (c *call) isEventSource() bool { return c.r.Header.Get("Accept") == api.EventStreamType }

// The range of an EventSource's reconnection time, in milliseconds. It stays near the browsers' own few
// seconds, because an EventSource gives up if it returns before a proxy has found another node.
const minRetryMillis, maxRetryMillis = 2000, 5000

// withRetry adds a block with a random reconnection time to a frame, so that the browsers which lose a
// node together do not return together.
func withRetry(frame jsonwrite.Content) jsonwrite.Content {
	millis := minRetryMillis + rand.Uint64N(maxRetryMillis-minRetryMillis)
	return func(j *jsonwrite.Writer) {
		frame(j)
		j.Text("retry: ").Number(millis).Text("\n\n")
	}
}

// timeSeparator precedes the time in an event ID, and any hash after that. No identity contains it, and a URL need not escape it.
const timeSeparator = "~"

// positionWriter returns a function that adds to a frame what the client must send back to resume after it.
//
// For an EventSource that is a block with only an id. It dispatches no event for the block, but reconnects
// with that id. The id of the event itself remains its revision, on which pages rely.
func (h *handler) positionWriter(c *call) func(jsonwrite.Content, cluster.Position) jsonwrite.Content {
	identity, timed := c.w.Header().Get(api.IdentityHeader), c.r.Header.Get(api.TimeHeader) != ""
	identified := c.isEventSource() && identity != ""
	if !timed && !identified {
		return func(frame jsonwrite.Content, _ cluster.Position) jsonwrite.Content { return frame }
	}
	return func(frame jsonwrite.Content, p cluster.Position) jsonwrite.Content {
		return func(j *jsonwrite.Writer) {
			if timed {
				j.Text("time: ").Number(uint64(p.Time)).Text("\n")
			}
			frame(j)
			if identified {
				j.Text("id: ").Number(p.Revision).Text("-" + identity).Text(timeSeparator).Number(uint64(p.Time)).Text("\n\n")
			}
		}
	}
}

// parseEventID parses a revision, which may be followed by a hyphen and the cluster's identity. The identity
// that it returns includes any time and hash; see lastPosition.
func parseEventID(name, text string) (_ *uint64, identity string, _ error) {
	const minIdentityBytes = 16 // a range such as 3-5 remains an error
	if number, rest, _ := strings.Cut(text, "-"); len(rest) >= minIdentityBytes {
		text, identity = number, rest
	}
	revision, err := requestparse.Revision(name, text)
	return &revision, identity, err
}

// lastEventID returns the revision of the client's last event or nil, and the identity in its id or "".
// Last-Event-ID takes precedence over the since parameter, because an EventSource reconnects with its original URL.
func (c *call) lastEventID() (_ *uint64, identity string, _ error) {
	text, given, err := requestparse.Single(c.r.Header, "Last-Event-ID")
	if err != nil || !given {
		return c.options.since, c.options.sinceIdentity, err
	}
	return parseEventID("Last-Event-ID", text)
}

package api

import "encoding/json"

// Names of the server-sent events that carry no result. Events with a result are
// unnamed, so a client that listens only for results does not receive these.
const (
	EventSynced   = "synced"   // a resumed watch has caught up; the data is a [Mark]
	EventProgress = "progress" // the result is unchanged up to a revision; the data is a [Mark]
	EventError    = "error"    // the watch ends; the data is a [Problem]
)

// Event is one result of GET /v1/watch.
type Event struct {
	// Revision, Exists and Result are as in [QueryResult].
	Revision uint64          `json:"revision"`
	Exists   bool            `json:"exists"`
	Result   json.RawMessage `json:"result"`
	// Synced is set on the event that completes the replay of earlier changes.
	Synced bool `json:"synced,omitempty"`
	// Reset reports that changes may have been missed before this event.
	Reset bool `json:"reset,omitempty"`
	// RolledBack reports that the cluster has lost the revision from which the watch resumed. Reset is set
	// too, and Revision may be lower than before.
	RolledBack bool `json:"rolled_back,omitempty"`
	// Reasons lists the causes of the event, such as "write" or "lease".
	Reasons []string `json:"reasons,omitempty"`
	// Expired lists the items at, above or below the path that were deleted automatically since the previous event. It covers
	// items that were in the result, and deletions that changed the result. It may omit any other item, such as one that a filter rejects.
	Expired []Expiry `json:"expelled,omitempty"`
	// Changes lists the differences from the previous event's result, on request.
	Changes []Change `json:"changes,omitempty"`
	// Children lists the children of the result that were added, changed or deleted, in key order, on
	// request. Result is then nil. The first event of a watch that does not resume has all children.
	// So does an event with Reset set: discard the children that it does not list.
	Children []ChildChange `json:"children,omitempty"`
}

// Decode is like [QueryResult.Decode].
func (e Event) Decode(v any) error { return QueryResult{Exists: e.Exists, Result: e.Result}.Decode(v) }

// Mark is the data of an event that only advances the revision of a watch.
type Mark struct {
	Revision uint64   `json:"revision"`
	Synced   bool     `json:"synced,omitempty"`
	Expired  []Expiry `json:"expelled,omitempty"`
}

// Change is a difference at one path. Old is nil for a new item, and New for a deleted one.
// In a feed, Path is the watched path followed by the keys or positions in the result.
type Change struct {
	Path string          `json:"path"`
	Old  json.RawMessage `json:"old,omitempty"`
	New  json.RawMessage `json:"new,omitempty"`
}

// ChildChange is a child of a watched result that was added, changed or deleted.
type ChildChange struct {
	// Key is the child's key in the result. With a pattern, it is the item's path relative to the
	// query's. If the result is a list, it is the position; make the query keyed to get the items' keys.
	Key string `json:"key"`
	// Path is the absolute path of the child's item, as the parameter "path" of /v1/item takes it.
	// A feed hides where its result is stored, and sends the watched path followed by Key.
	Path string `json:"path"`
	// Revision is for If-Match: a write at Path then applies only if neither that item nor a descendant
	// has changed since the event. It is the event's revision, so it can be later than the item's last change.
	// It does not guard the targets of links.
	Revision uint64 `json:"revision,omitempty"`
	// Value is the child's whole value, in the shape of the query.
	Value json.RawMessage `json:"value,omitempty"`
	// Deleted reports that the child has left the result, because its item was deleted or is no
	// longer selected. Revision and Value are then not set.
	Deleted bool `json:"deleted,omitempty"`
}

// Expiry describes an item that was deleted automatically.
type Expiry struct {
	Path     string `json:"path"`
	Revision uint64 `json:"revision"`
	// Reason is "lease", "session", "keeper" (its owner was deleted), or another cause.
	Reason string `json:"reason"`
}

// EventStreamType is the media type of server-sent events. A watch always responds with it. A restore
// with the "progress" parameter can do so if the request's Accept header names it.
const EventStreamType = "text/event-stream"

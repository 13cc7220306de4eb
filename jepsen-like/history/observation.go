package history

import (
	"encoding/json"
	"slices"
	"time"
)

// The functions of an Onlooker's events.
const (
	// Looked marks an event that has a status sample of its node.
	Looked Function = "look"
	// Settled marks the time at which the faults were over and all nodes were ready at one
	// revision. The checkers make no allowance for faults after it.
	Settled Function = "settled"
)

// Sample is a node's status and resource usage at one moment.
type Sample struct {
	// Role and Term are as the node reports them. A leader's role is "leader".
	Role string `json:"role,omitempty"`
	Term uint64 `json:"term,omitempty"`
	// TreeRevision and Digest describe the same tree.
	TreeRevision uint64 `json:"tree_revision,omitempty"`
	Digest       string `json:"digest,omitempty"`
	Usage
}

// Usage is a node's resource usage. It is zero where it cannot be measured.
type Usage struct {
	// Start counts the node's starts so far.
	Start int `json:"start,omitempty"`
	// Memory is the memory in use, in bytes.
	Memory int64 `json:"memory,omitempty"`
	// Files counts open descriptors. Goroutines is reported by the node, and is at most 1 s old
	// while the node responds.
	Files      int `json:"files,omitempty"`
	Threads    int `json:"threads,omitempty"`
	Goroutines int `json:"goroutines,omitempty"`
}

// SettledAt returns the event that marks the cluster's recovery from all faults, if there is one.
func SettledAt(events []Event) (Event, bool) {
	at := slices.IndexFunc(events, func(e Event) bool { return e.Function == Settled })
	if at < 0 {
		return Event{}, false
	}
	return events[at], true
}

// The functions of the events that watchers record.
const (
	// Opened marks a new connection of a watch. AtLeast is the revision that it resumes from, or 0
	// for a fresh start.
	Opened Function = "open"
	// Told marks an event that the node sent.
	Told Function = "tell"
	// Asked marks the result of the watch's query, read after the last change.
	Asked Function = "ask"
)

// Telling is a watch event as a watcher received it.
type Telling struct {
	// Stream names the watcher. It is empty in other events.
	Stream string `json:"stream,omitempty"`
	// Result is the JSON of the result, or empty for a progress event. Nothing is set if the query
	// matches nothing.
	Result  string `json:"result,omitempty"`
	Nothing bool   `json:"nothing,omitempty"`
	// Synced and Reset are as in the HTTP API.
	Synced bool `json:"synced,omitempty"`
	Reset  bool `json:"reset,omitempty"`
}

// Change is a part of the tree that a revision changed.
type Change struct {
	// Path is the path of the changed part, such as users.u7.write.
	Path string `json:"path"`
	// Old and New are the values before and after. They are empty for a missing item.
	Old json.RawMessage `json:"old,omitempty"`
	New json.RawMessage `json:"new,omitempty"`
}

// News is one event of a change feed.
type News struct {
	// Time is when the event arrived, since the start of the run.
	Time time.Duration `json:"time_ns"`
	// Node is the node that sent the event.
	Node string `json:"node"`
	// Revision is the revision after the changes.
	Revision uint64 `json:"revision"`
	// Gap is set on the first event, and if changes since the previous event may be missing. Whole
	// is then the entire tree.
	Gap   bool            `json:"gap,omitempty"`
	Whole json.RawMessage `json:"whole,omitempty"`
	// Changes are all changes of the revision, unless Gap is set.
	Changes []Change `json:"changes,omitempty"`
	// Reasons are the causes of the changes, such as "write" or "lease".
	Reasons []string `json:"reasons,omitempty"`
}

// Feed is the sequence of events that one reader of the change feed received.
type Feed struct {
	// Name is the ID of the reader's preferred node.
	Name string
	News []News
}

// Dump is one node's tree at the end of a run.
type Dump struct {
	Node string `json:"node"`
	// Revision and Digest are those of the node's tree.
	Revision uint64 `json:"revision"`
	Digest   string `json:"digest"`
	// Items maps each item that holds a write's number to that number. Keys are paths as in
	// Request.Item.
	Items map[string]int64 `json:"items"`
	// Root is the JSON of the whole tree.
	Root json.RawMessage `json:"root,omitempty"`
}

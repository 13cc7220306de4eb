package history

import (
	"encoding/json"
	"time"
)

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

package history

import "slices"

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

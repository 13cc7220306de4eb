package history

import (
	"encoding/json"
	"math"
	"slices"
	"time"
)

// Kind is the type of an event: an invocation or one of three completions.
type Kind string

// The kinds have Jepsen's meanings. OK means that the operation succeeded, and Fail that it
// certainly had no effect, which includes every read that was not served. Info means that a write
// may have been applied or may be applied later. After an Info, the client continues under a new
// process number.
const (
	Invoke Kind = "invoke"
	OK     Kind = "ok"
	Fail   Kind = "fail"
	Info   Kind = "info"
)

// Function is the type of an operation.
type Function string

// The functions of the workloads. The nemesis defines its own.
const (
	// Insert creates an item that must not exist.
	Insert Function = "insert"
	// Update changes an item that must exist.
	Update Function = "update"
	// Put writes an item whether or not it exists.
	Put Function = "put"
	// Remove deletes an item that must exist.
	Remove Function = "remove"
	// Get reads an item with its descendants.
	Get Function = "get"
	// Transact applies the clauses of Then atomically if those of If hold.
	Transact Function = "transact"
	// Outcome looks up the outcome of an indeterminate write.
	Outcome Function = "outcome"
	// Backup reads the whole tree as a backup file, and Restore replaces the tree with one.
	Backup  Function = "backup"
	Restore Function = "restore"
)

// Writes reports whether the function can change the tree.
func (f Function) Writes() bool {
	return f == Insert || f == Update || f == Put || f == Remove || f == Transact || f == Restore
}

// The HTTP API's codes for rejections that depend on the state of the tree.
const (
	NotFound = "not_found"
	Exists   = "exists"
	Conflict = "conflict"
)

// The codes for indeterminate writes.
const (
	// OutcomeUnknown marks an indeterminate write whose response has an ID for Outcome.
	OutcomeUnknown = "outcome_unknown"
	// GivenUp is the result of an Outcome for a write that was not applied and never will be.
	GivenUp = "given_up"
)

// Unexpected is the code that the harness assigns to a malformed response.
const Unexpected = "unexpected"

// The process numbers of events that belong to no client.
const (
	// Nemesis injects faults.
	Nemesis = -1
	// Onlooker is the observer that samples the nodes and reads their watch streams.
	Onlooker = -2
)

// Stepped is the function of a step of the general workload. Item names its episode.
const Stepped Function = "step"

// Request is an operation as it is sent.
type Request struct {
	// Number identifies the operation. The recorder assigns it, starting at 1, and a write stores
	// it as the item's value. It is 0 for a fault.
	Number int64 `json:"number,omitempty"`
	// Workload is the name of the workload that sent the operation.
	Workload string `json:"workload,omitempty"`
	// Step is the position in a scripted scenario, starting at 1, or else 0.
	Step     int      `json:"step,omitempty"`
	Function Function `json:"function"`
	// Node is the ID of the node that receives the request or the fault.
	Node string `json:"node,omitempty"`
	// Item is the item's path, with its keys joined by slashes. No key contains a slash.
	Item string `json:"item,omitempty"`
	// Field is the key under the item that stores the number. If it is empty, the item itself does.
	Field string `json:"field,omitempty"`
	// IfMatch, if not 0, is the revision since which the item must be unmodified.
	IfMatch uint64 `json:"if_match,omitempty"`
	// AtLeast, if not 0, is the revision that a read waits for.
	AtLeast uint64 `json:"at_least,omitempty"`
	// Linearizable makes a read include every write that was acknowledged before it.
	Linearizable bool `json:"linearizable,omitempty"`
	// Timeout is how long the node may try. If it is 0, the client's default applies.
	Timeout time.Duration `json:"timeout_ns,omitempty"`
	// TTL, if not 0, is the lease that a write gives its item.
	TTL time.Duration `json:"ttl_ns,omitempty"`
	// Ephemeral, if not 0, ties the item to the node's session, and is how long the node may be
	// unreachable.
	Ephemeral time.Duration `json:"ephemeral_ns,omitempty"`
	// While, if not empty, is the owner with which the item is deleted.
	While string `json:"while,omitempty"`
	// Held, if not empty, is a lock that fences the write: it must be the item that revision Token
	// created.
	Held  string `json:"held,omitempty"`
	Token uint64 `json:"token,omitempty"`
	// If and Then are the conditions and the operations of a transaction.
	If   []Clause `json:"if,omitempty"`
	Then []Clause `json:"then,omitempty"`
	// Keyed is set if the write carries its number as an idempotency key.
	Keyed bool `json:"keyed,omitempty"`
	// RetrySince is set only in the repetitions of a keyed write, which are part of one call. It is a
	// revision from before the first attempt.
	RetrySince *uint64 `json:"-"`
	// Write is the ID of the write that an Outcome looks up, and Of is its number.
	Write string `json:"write_id,omitempty"`
	Of    int64  `json:"of,omitempty"`
}

// Ends reports whether the write's item can expire in a revision of its own. A dependent item is
// deleted in the same revision as its owner.
func (r Request) Ends() bool { return r.TTL > 0 || r.Ephemeral > 0 }

// Depends reports whether the write depends on another item, which may then be the cause of a
// rejection.
func (r Request) Depends() bool { return r.Held != "" || r.While != "" }

// Clause is a condition or an operation of a transaction, as defined by the HTTP API.
type Clause struct {
	// Function is the API's name, such as "unmodified" or "append".
	Function Function `json:"function"`
	// Item is a path as in Request.Item.
	Item string `json:"item,omitempty"`
	// Since is the revision of a condition.
	Since uint64 `json:"since,omitempty"`
	// Query is the query of a "matches" condition, and Result is its expected result.
	Query  json.RawMessage `json:"query,omitempty"`
	Result json.RawMessage `json:"result,omitempty"`
	// Value is the operand of an operation or of an "equals" condition.
	Value json.RawMessage `json:"value,omitempty"`
}

// The clause functions that the workloads use in addition to those of requests.
const (
	Missing    Function = "missing"
	Unmodified Function = "unmodified"
	Matches    Function = "matches"
	Set        Function = "set"
	Add        Function = "add"
	// Append appends a unique number to a list.
	Append Function = "append"
)

// Answer is the response to a request. An Invoke has none.
type Answer struct {
	// Revision is the revision of the write, or of the tree that was read or that rejected the
	// write. For a conflict, it is the newest change at or under the item. It is 0 if the response
	// had none.
	Revision uint64 `json:"revision,omitempty"`
	// Code is the HTTP API's error code, or empty.
	Code string `json:"code,omitempty"`
	// Found is set if a read found the item, which Value and Modified then describe.
	Found bool `json:"found,omitempty"`
	// Value is the number of the write that a read returned.
	Value int64 `json:"value,omitempty"`
	// Modified is the newest revision at or under the item that was read.
	Modified uint64 `json:"modified,omitempty"`
	// Life identifies the node's process by its start count, from 1. It is 0 if the node restarted
	// during the call.
	Life int `json:"life,omitempty"`
	// Whole is the result of a read that returned something other than a write's number.
	Whole json.RawMessage `json:"whole,omitempty"`
	// Results has the result of each operation of a transaction.
	Results []json.RawMessage `json:"results,omitempty"`
	// WriteID identifies an indeterminate write for Outcome.
	WriteID string `json:"unknown_id,omitempty"`
	// Detail is human-readable text.
	Detail string `json:"detail,omitempty"`
}

// Decided reports whether the response is a rejection that depends on the state of the tree. Other
// failures, such as "no_leader", say nothing about the tree.
func (a Answer) Decided() bool {
	return a.Code == NotFound || a.Code == Exists || a.Code == Conflict
}

// Event is one line of a history.
type Event struct {
	// Index is the event's position in the history, from 0.
	Index int `json:"index"`
	// Time is the monotonic time since the start of the run. The order of events is given by Index.
	Time time.Duration `json:"time_ns"`
	Kind Kind          `json:"type"`
	// Process is the client's current process number, Nemesis or Onlooker.
	Process int `json:"process"`
	Request
	Answer
	Sample
	Telling
	// Exchange is the content of a Stepped event, in the format of package general.
	Exchange json.RawMessage `json:"exchange,omitempty"`
}

// Never is the Returned index of a call whose outcome is unknown.
const Never = math.MaxInt

// NeverAnswered is the Answered time of such a call. It differs from Never where int has 32 bits.
const NeverAnswered time.Duration = math.MaxInt64

// Call is an invocation paired with its completion.
type Call struct {
	Request
	Answer
	// Kind is OK, Fail or Info.
	Kind    Kind
	Process int
	// Invoked and Returned are the indexes of the call's two events. Returned is Never for an Info,
	// because the write may still be applied.
	Invoked, Returned int
	// Sent and Answered are the times of the two events. Answered is NeverAnswered for an Info.
	// Only rules about time use them; the others compare indexes.
	Sent, Answered time.Duration
}

// Before reports whether c completed before other was invoked.
func (c Call) Before(other Call) bool { return c.Returned < other.Invoked }

// Calls returns the client operations of a history in invocation order. An operation without a
// completion is an Info. Events of the nemesis and of observers are omitted.
func Calls(events []Event) []Call {
	var calls []Call
	place := map[int64]int{}
	for _, event := range events {
		switch {
		case event.Process < 0:
		case event.Kind == Invoke:
			place[event.Number] = len(calls)
			calls = append(calls, Call{
				Request: event.Request, Kind: Info, Process: event.Process,
				Invoked: event.Index, Returned: Never,
				Sent: event.Time, Answered: NeverAnswered,
			})
		default:
			c := &calls[place[event.Number]]
			c.Kind, c.Answer = event.Kind, event.Answer
			if event.Kind != Info {
				c.Returned, c.Answered = event.Index, event.Time
			}
		}
	}
	return calls
}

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

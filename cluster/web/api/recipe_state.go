package api

import (
	"encoding/json"
	"time"
)

// LockState describes a lock, an election or a semaphore.
type LockState struct {
	// Holding and Waiting count the entries.
	Holding int `json:"holding"`
	Waiting int `json:"waiting"`
	// Limit is the number of a semaphore's permits. It is 0 for a lock, and if the number is unknown.
	Limit int `json:"limit,omitempty"`
	// Entries lists the holders and then the waiters, in order. A list of recipes has only the first 4.
	Entries []LockEntry `json:"entries"`
}

// LockEntry is a holder or a waiter.
type LockEntry struct {
	// Key is the entry's key below the lock, and Token is its fencing token.
	Key   string `json:"key"`
	Token uint64 `json:"token"`
	// Holds reports that the entry is a holder. Shared reports that it asks for a read lock.
	Holds  bool `json:"holds"`
	Shared bool `json:"shared,omitempty"`
	// Owner is the caller or node that made the entry, if that is known.
	Owner string `json:"owner,omitempty"`
	// Value is the entry's value, such as a candidate's address. A value over 4 KiB is omitted.
	Value json.RawMessage `json:"value,omitempty"`
	// Since is when a holder got the lock, or when a waiter began to wait. It comes from the history, as Owner
	// does. Both are unknown if the history no longer has the change, or if the searches of one response take over 0.5 s.
	Since time.Time `json:"since,omitzero"`
	// TTL is the remaining time of the entry's lease, in seconds.
	TTL float64 `json:"ttl,omitempty"`
}

// QueueState describes a queue.
type QueueState struct {
	// Waiting, Running, Delayed and Dead count the tasks by state.
	Waiting int `json:"waiting"`
	Running int `json:"running"`
	Delayed int `json:"delayed"`
	Dead    int `json:"dead"`
	// OldestAge is how many seconds the oldest waiting task has waited.
	OldestAge float64 `json:"oldest_age"`
	// Paused reports that no task is delivered.
	Paused bool `json:"paused"`
	// Rates is nil if the node has not measured the queue.
	Rates *QueueRates `json:"rates,omitempty"`
	// Workers is nil unless the worker loop of package recipe serves the queue. It omits the workers that use HTTP.
	Workers *QueueWorkers `json:"workers,omitempty"`
}

// QueueWorkers describes the workers of a queue.
type QueueWorkers struct {
	// Count is how many jobs can run at a time, and Nodes has that number under the ID of each node.
	Count int            `json:"count"`
	Nodes map[string]int `json:"nodes"`
}

// QueueRates has the recent throughput of a queue on all nodes together, in tasks per second.
type QueueRates struct {
	// Put counts new tasks, and Done those that were acknowledged or canceled.
	Put  float64 `json:"put"`
	Done float64 `json:"done"`
	// Window is the number of seconds that the rates cover.
	Window float64 `json:"window"`
}

// The states of a [Task].
const (
	TaskWaiting = "waiting"
	TaskRunning = "running"
	TaskDelayed = "delayed"
	TaskDead    = "dead"
)

// Task is a task or a dead letter in a listing.
type Task struct {
	Key string `json:"key"`
	// State is [TaskWaiting], [TaskRunning], [TaskDelayed] or [TaskDead].
	State string `json:"state"`
	// Value is the task's value. A value over 4 KiB is omitted.
	Value json.RawMessage `json:"value,omitempty"`
	// Deliveries is how often the task has been delivered.
	Deliveries int `json:"deliveries"`
	// Reason says why the last delivery failed, or what is wrong with a malformed task. It is cut at 1 KiB.
	Reason string `json:"reason,omitempty"`
	// Due is when a delayed task becomes available.
	Due time.Time `json:"due,omitzero"`
	// Sequence is the name of the task's sequence.
	Sequence string `json:"sequence,omitempty"`
	// Node is the ID of the node that has claimed a running task, and Started is when.
	Node    string    `json:"node,omitempty"`
	Started time.Time `json:"started,omitzero"`
}

// Tasks is the response to GET /v1/queue/tasks.
type Tasks struct {
	Revision uint64 `json:"revision"`
	Tasks    []Task `json:"tasks"`
	// Next is the parameter "after" of the next page, and is empty on the last page.
	Next string `json:"next,omitempty"`
}

// ScheduleState describes a schedule.
type ScheduleState struct {
	// Next is the next time, or that of the unfinished firing. It is zero if there are no more.
	Next time.Time `json:"next,omitzero"`
	// Overdue is how many seconds ago Next passed without a firing. It is 0 for a paused or running schedule.
	Overdue float64 `json:"overdue,omitempty"`
	// Attempts is how often the firing at Next has been started.
	Attempts int `json:"attempts,omitempty"`
	// Last is the last finished firing, or nil.
	Last *Firing `json:"last,omitempty"`
	// Running reports a firing in progress. Requested reports that a manual firing has not finished yet.
	Running   bool `json:"running"`
	Requested bool `json:"requested"`
	Paused    bool `json:"paused"`
}

// Firing is the result of a schedule's firing.
type Firing struct {
	// Time is when the firing was due, and Finished is when it ended.
	Time     time.Time `json:"time"`
	Finished time.Time `json:"finished"`
	// Error is empty after a success.
	Error string `json:"error,omitempty"`
	// Manual reports that somebody requested the firing.
	Manual bool `json:"manual,omitempty"`
}

// PartitionsState describes a set of partitions.
type PartitionsState struct {
	// Count is the number of partitions, and Unowned that of the partitions without an owner.
	Count   int `json:"count"`
	Unowned int `json:"unowned"`
	// Instances is the number of running instances.
	Instances int `json:"instances"`
	// Owners and UnownedPartitions are omitted in a list of recipes.
	Owners            []PartitionOwner `json:"owners,omitempty"`
	UnownedPartitions []int            `json:"unowned_partitions,omitempty"`
	// Stuck has a reconciler's oldest hung entries, and then its oldest failing ones, up to 5 for each instance and 20 in all.
	// It is omitted in a list of recipes.
	Stuck []StuckEntry `json:"stuck,omitempty"`
	// GivenUp has a reconciler's oldest given-up entries, which are not in Stuck. It is omitted in a list of recipes.
	GivenUp []GivenUpEntry `json:"given_up,omitempty"`
}

// StuckEntry is an entry of a reconciler whose last call has failed, or whose call has run for a minute.
type StuckEntry struct {
	// Key is omitted if the entry has been deleted, or if the caller may not read it.
	Key      string `json:"key,omitempty"`
	Instance string `json:"instance"`
	// Hung reports that a call has been running from Since on. Otherwise all calls have failed since then.
	Hung  bool      `json:"hung"`
	Since time.Time `json:"since"`
}

// GivenUpEntry is an entry of a reconciler whose last call has failed and asked for no retry.
type GivenUpEntry struct {
	// Key is omitted if the entry has been deleted, or if the caller may not read it.
	Key      string `json:"key,omitempty"`
	Instance string `json:"instance"`
	// Since is the time from which all of the instance's calls for the entry have given up.
	Since time.Time `json:"since"`
}

// PartitionOwner is an instance and the partitions that it serves.
type PartitionOwner struct {
	Instance   string `json:"instance"`
	Partitions []int  `json:"partitions"`
}

// Intervention is the response to an action on a recipe, such as breaking a lock or purging a queue.
type Intervention struct {
	// Revision is a revision that includes the action.
	Revision uint64 `json:"revision"`
	// Affected counts the holders or tasks that the action changed. For the pause or resumption of a queue, it is 1 unless
	// the queue was already in that state.
	Affected int `json:"affected"`
}

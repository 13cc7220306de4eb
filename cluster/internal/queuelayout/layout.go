// Package queuelayout defines how a queue of package recipe is stored, and what a node derives from that: rates, the times
// of puts, and indexes. The children of a queue are:
//
//	tasks.KEY                a waiting or running task; KEY starts with the revision of its put
//	taken.KEY                the leased Claim of that task
//	delayed.TIME.tasks.KEY   a task that is due at TIME, in Unix milliseconds; its claim moves it to tasks
//	delayed.returned-TIME    like delayed.TIME, but due whatever a clock says; TIME only orders the tasks
//	sequence-tasks.NAME.KEY  a task of a sequence, in any state
//	sequence-taken.NAME      the leased Claim of one of those, so that no two can run
//	dead.KEY                 a dead letter
//	unique.NAME              the marker on which concurrent puts with one unique key collide
//	queue-workers.RANDOM     an ephemeral entry of workers, which only v0.5.0 to v0.10.0 have stored
//	times                    Samples of the times of puts
//	paused                   an integer, while the queue is paused
//
// The keys of feature level 6 have two words, because programs may already have their own "workers" beside a queue.
// A move is an insertion that is directly followed by the removal.
package queuelayout

import (
	"strconv"
	"strings"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// Kind is recipe.KindQueue.
const Kind = "queue"

// The children of a queue.
const (
	Tasks         = "tasks"
	Taken         = "taken"
	Delayed       = "delayed"
	SequenceTasks = "sequence-tasks"
	SequenceTaken = "sequence-taken"
	Dead          = "dead"
	Unique        = "unique"
	Workers       = "queue-workers"
	Times         = "times"
	Paused        = fsm.PausedKey
)

// The fields of a task. Times are in Unix milliseconds.
const (
	FieldValue      = "value"
	FieldDeliveries = "deliveries"
	FieldReason     = "reason"
	FieldUnique     = "unique"
	// FieldWhileWaiting exists if the first claim frees the unique key.
	FieldWhileWaiting = "while-waiting"
	// FieldDue is the time from which a task waits, if that is not its put. In a sequence it can be in the future.
	FieldDue = "due"
	// FieldSince is when a task of a sequence was put, or when its predecessor last started.
	FieldSince = "since"
	// FieldReported is the number of the last delivery that had a result, in a task that Work has claimed again.
	FieldReported = "reported"
	// FieldSequence names the sequence of a dead letter.
	FieldSequence = "sequence"
)

// At returns a descendant of item, or the zero Item.
func At(item tree.Item, keys ...string) tree.Item {
	for _, key := range keys {
		item, _ = item.Child(key)
	}
	return item
}

// InUse reports whether item has any of the children of a queue.
func InUse(item tree.Item) bool {
	for _, key := range [...]string{Tasks, Workers, Taken, Delayed, SequenceTasks, SequenceTaken, Dead, Unique, Times, Paused} {
		if At(item, key).Exists() {
			return true
		}
	}
	return len(owned.Stores(item)) > 0
}

// Place is where a pending task is stored. At most one field is set, and none for a child of Tasks.
type Place struct{ Bucket, Sequence string }

// PutRevision returns the revision that has generated a task's key, or 0 if the key has another form.
func PutRevision(key string) int64 {
	if digits, _, found := strings.Cut(key, "-"); found {
		if revision, err := strconv.ParseInt(digits, 10, 64); err == nil {
			return revision
		}
	}
	return 0
}

// DueTime parses the key of a child of Delayed. The keys for which ok is true sort first, in order of time.
func DueTime(key string) (unixMilli int64, ok bool) {
	unixMilli, err := strconv.ParseInt(key, 10, 64)
	return unixMilli, err == nil && key[0] >= '0' && (key[0] != '0' || len(key) == 1)
}

// Returned begins the key of a child of Delayed whose tasks were returned without a delay.
const Returned = "returned-"

// Claim says where and since when a task runs. It is one leaf, because claims must fit into the room beyond a limit.
// Below feature level 6 that leaf is true.
type Claim struct {
	Since time.Time
	Node  string
	// Key is that of the task, in the claim of a sequence.
	Key string
}

// Value returns the stored form of c.
func (c Claim) Value() tree.Value {
	return tree.StringValue(strconv.FormatInt(c.Since.UnixMilli(), 10) + "|" + c.Key + "|" + c.Node)
}

// ClaimOf returns the claim in item, or the zero Claim.
func ClaimOf(item tree.Item) Claim {
	since, rest, _ := strings.Cut(item.Value().Str(), "|")
	if key, node, ok := strings.Cut(rest, "|"); ok {
		if unixMilli, err := strconv.ParseInt(since, 10, 64); err == nil {
			return Claim{time.UnixMilli(unixMilli), node, key}
		}
	}
	return Claim{}
}

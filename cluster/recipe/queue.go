package recipe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// DefaultDeliveries is the default for [QueueConfig.Deliveries].
const DefaultDeliveries = 10

// DefaultMaxBackoff is the default for [QueueConfig.MaxBackoff].
const DefaultMaxBackoff = time.Hour

// QueueConfig configures a [Queue]. A zero field takes its default.
type QueueConfig struct {
	// TTL is the visibility timeout: how long a worker owns a task before it is
	// redelivered, unless the worker calls [Task.Extend]. It must be at least
	// [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Deliveries is how many times a task is delivered before it becomes a dead
	// letter. The default is [DefaultDeliveries].
	Deliveries int
	// DeadLetters is the path under which dead letters are stored, each under its
	// task's key as {"value": ..., "deliveries": n, "reason": ...}. The default is
	// the child "dead" of the queue's path.
	//
	// Queues may share the path. A letter outside the default path names its queue in the field "queue",
	// and only that queue lists, requeues or purges it. A letter without the field, as earlier releases
	// store it, belongs to every queue that uses the path, unless that is the default path of a declared queue.
	// Such a path may also hold other data, and the dead-letter paths of other queues. If it is outside the queue's path,
	// its letters are ordinary data, which a write that overwrites an ancestor deletes. If it is within the queue's path,
	// a write that overwrites an ancestor examines each letter, so prefer the default for a queue inside a record.
	//
	// A child of the path counts as a letter only if it has the fields of one. Give the same path to every Queue value
	// that counts, lists, requeues or purges the letters.
	DeadLetters tree.Path
	// Backoff is how long a task waits after [Task.Nack] or [Task.Fail] of its first
	// delivery. The wait doubles with each further delivery. The default is no wait.
	Backoff time.Duration
	// MaxBackoff bounds that doubling. The default is [DefaultMaxBackoff], or Backoff
	// if that is longer.
	MaxBackoff time.Duration
	// Jitter is the fraction of each such wait, from 0 to 1, by which it is shortened at most, at random. Tasks
	// that fail together are then not all retried together. The default is 0.
	Jitter float64
}

// Queue is a work queue with at-least-once delivery. A task is owned by one worker
// at a time, and is redelivered until it is acknowledged or becomes a dead letter.
//
// Tasks are offered in the order in which they became available: by their put, by the end of a delay, or by their
// turn in a sequence. A task that is returned without a delay keeps its position. Nodes divide the first tasks among
// themselves, so workers on different nodes can take tasks slightly out of order. A Queue is safe for concurrent use.
//
// Another program may write tasks directly into the tree, and may omit the field "deliveries". A malformed task
// becomes a dead letter whose reason names the defect. A task is malformed if it is not an object, has neither
// "value" nor "deliveries", or has an invalid "deliveries".
type Queue struct {
	node   Node
	recipe cluster.Recipe
	path   tree.Path
	// Package queuelayout describes these children of path. Only dead can be elsewhere.
	tasks, taken, delayed, sequences, sequenceTaken, dead, unique, paused, times tree.Path
	// claimer returns the claimer of the node for this queue.
	claimer                  func() *claimer
	acker                    *acker
	jitter                   float64
	ttl, backoff, maxBackoff time.Duration
	deliveries               int64
}

var queueLayout = layout{
	queuelayout.Tasks: isTask, queuelayout.Dead: isTask, queuelayout.Taken: isClaim, queuelayout.SequenceTaken: isClaim, queuelayout.Workers: hasRandomKey,
	queuelayout.SequenceTasks: func(sequence tree.Item) bool { return anyOfFirst(sequence, isTask) || emptyObject(sequence) },
	queuelayout.Delayed:       func(bucket tree.Item) bool { return withField(queuelayout.Tasks)(bucket) || emptyObject(bucket) },
}

func isClaim(item tree.Item) bool {
	return item.Kind() == tree.Bool || queuelayout.ClaimOf(item).Node != ""
}

// isTask reports whether item was meant as a task, even if it is malformed: it has a task's fields, or a generated key.
func isTask(item tree.Item) bool {
	return withField(queuelayout.FieldValue, queuelayout.FieldDeliveries)(item) || hasGeneratedKey(item)
}

func hasGeneratedKey(item tree.Item) bool {
	return len(item.Key()) == generatedKeyBytes && queuelayout.PutRevision(item.Key()) > 0
}

// generatedKeyBytes is the length of a key that cluster.Create generates.
const generatedKeyBytes = 21

// NewQueue returns the queue stored at path, which must not be used for anything
// else. It does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or a field of cfg is out of range.
func NewQueue(node Node, path tree.Path, cfg QueueConfig) (*Queue, error) {
	ttl, err := validateLeased(node, path, cfg.TTL)
	if err == nil {
		err = cfg.DeadLetters.Validate()
	}
	if err == nil && cfg.Deliveries < 0 {
		err = fmt.Errorf("%w: Deliveries is %d, must not be negative", cluster.ErrInvalid, cfg.Deliveries)
	}
	if err == nil && (cfg.Backoff < 0 || cfg.MaxBackoff != 0 && cfg.MaxBackoff < cfg.Backoff) {
		err = fmt.Errorf("%w: Backoff is %v and MaxBackoff is %v, want 0 <= Backoff <= MaxBackoff", cluster.ErrInvalid, cfg.Backoff, cfg.MaxBackoff)
	}
	if err == nil && !(cfg.Jitter >= 0 && cfg.Jitter <= 1) {
		err = fmt.Errorf("%w: Jitter is %v, must be from 0 to 1", cluster.ErrInvalid, cfg.Jitter)
	}
	if err != nil {
		return nil, wrap("new queue", path, err)
	}
	q := &Queue{
		node: node, path: slices.Clone(path), ttl: ttl,
		tasks: path.Child(queuelayout.Tasks), taken: path.Child(queuelayout.Taken), dead: path.Child(queuelayout.Dead),
		delayed: path.Child(queuelayout.Delayed), deliveries: int64(cmp.Or(cfg.Deliveries, DefaultDeliveries)),
		unique: path.Child(queuelayout.Unique), paused: path.Child(queuelayout.Paused), times: path.Child(queuelayout.Times), jitter: cfg.Jitter,
		sequences: path.Child(queuelayout.SequenceTasks), sequenceTaken: path.Child(queuelayout.SequenceTaken),
		backoff: cfg.Backoff, maxBackoff: cmp.Or(cfg.MaxBackoff, max(DefaultMaxBackoff, cfg.Backoff)),
	}
	q.recipe = declaration(path, KindQueue, cluster.ClassProgress, queueLayout.acceptsAs(KindQueue))
	q.claimer = sync.OnceValue(q.findClaimer)
	q.acker = &acker{open: map[context.Context]*ackGroup{}}
	if len(cfg.DeadLetters) > 0 {
		q.dead = slices.Clone(cfg.DeadLetters)
	}
	return q, nil
}

// maxMovedBytes leaves room for the rest of the write that moves a task, which may take 4 MiB.
const maxMovedBytes = 3 << 20

func movable(value tree.Value) bool {
	return len(tree.Internals.AppendValue(nil, value)) <= maxMovedBytes
}

// move returns the operations that store value under the task's key in another parent, and remove the
// task. Every claim increments the deliveries, so an unchanged number means no claim in between.
func move(key string, deliveries int64, from, to tree.Path, value any) []cluster.Op {
	same := cluster.Equals(from.Child(key).Child(queuelayout.FieldDeliveries), deliveries)
	return []cluster.Op{cluster.Insert(to.Child(key), value), cluster.Remove(from.Child(key)).If(same)}
}

// host returns what the node provides to its queues.
func (q *Queue) host() *queueHost { return hostOf(q.node) }

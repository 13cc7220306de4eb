package history

import (
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// The declared kind and the children of a recipe.Reaction. The line has an entry for each instance.
const (
	reactionKind   = "reaction"
	reactionLine   = "line"
	reactionCursor = "cursor"
)

// maxStoppedGrace is how long a node must have seen a reaction without an instance before its hold ends, unless
// Ages.Age is shorter. After a long outage of the cluster, the service needs that time to start.
const maxStoppedGrace = time.Hour

// Ages limits how long a node retains changes.
type Ages struct {
	// Age applies to the changes that no cursor holds.
	Age time.Duration `json:"age,omitempty"`
	// ReactionHold is how long the cursor of a reaction holds changes after its last instance has left.
	ReactionHold time.Duration `json:"reaction_hold,omitempty"`
}

// stoppedReactions has the reactions without an instance, by the path of their cursor. Each node decides alone when their
// holds end. Nothing is stored or replicated, so the rule also covers the reactions of earlier releases.
type stoppedReactions map[string]stoppedReaction

type stoppedReaction struct {
	// left is the revision since which the reaction has had no instance. That change was made at leftBy or earlier.
	left   uint64
	leftBy time.Time
	// seen is when this node first saw the reaction in that state.
	seen time.Time
	// released reports that the hold has ended.
	released bool
}

// holding returns the cursors of state that hold the history, and logs each hold that ends. madeBy returns the
// latest time at which the change with a revision can have been made.
func (r *stoppedReactions) holding(state fsm.State, ages Ages, log hclog.Logger, madeBy func(revision uint64) time.Time) []fsm.Cursor {
	before := *r
	*r = make(stoppedReactions, len(before))
	return slices.DeleteFunc(state.Cursors(), func(cursor fsm.Cursor) bool {
		left, isStopped := stoppedSince(state, cursor.Path)
		if !isStopped {
			return false
		}
		key := cursor.Path.String()
		stopped := before[key]
		if stopped.left != left {
			stopped = stoppedReaction{left: left, leftBy: time.Now(), seen: time.Now()}
		}
		made := madeBy(left)
		if made.Before(stopped.leftBy) {
			stopped.leftBy = made
		}
		if !stopped.released && time.Since(stopped.leftBy) > ages.ReactionHold && time.Since(stopped.seen) >= min(ages.Age, maxStoppedGrace) {
			stopped.released = true
			log.Warn("a reaction has had no instance for too long, so its cursor no longer holds the history; remove its path if it is retired",
				"reaction", cursor.Path[:len(cursor.Path)-1].String(), "revision", cursor.Revision, "limit", ages.ReactionHold.String())
		}
		(*r)[key] = stopped
		return stopped.released
	})
}

// stoppedSince reports whether the cursor at path is that of a reaction without an instance, and since which revision.
func stoppedSince(state fsm.State, path tree.Path) (revision uint64, stopped bool) {
	if len(path) == 0 || path[len(path)-1] != reactionCursor {
		return 0, false
	}
	declared, _ := state.Declared(path)
	if declared.Kind != reactionKind || len(declared.Path) != len(path)-1 {
		return 0, false
	}
	reaction, _ := state.Tree.Get(declared.Path)
	line, _ := reaction.Child(reactionLine)
	cursor, _ := reaction.Child(reactionCursor)
	// The line is deleted with its last entry, which modifies the reaction's item.
	return max(reaction.Modified(), line.Modified(), cursor.Modified()), line.Len() == 0
}

// madeBy returns the time of the first of the sorted spans that does not end before revision, or else the present.
func madeBy(spans []span, revision uint64) time.Time {
	for _, seg := range spans {
		if seg.last >= revision {
			return time.UnixMilli(seg.at)
		}
	}
	return time.Now()
}

package recipe

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// OperatorNode is the subset of [cluster.Node] that an [Inspector] and an [Operator] use. Each method must behave like
// the [cluster.Node] method of the same name.
type OperatorNode interface {
	Node
	// Declared returns the innermost declaration at or above path.
	Declared(path tree.Path) (cluster.Declaration, bool)
	// Lease returns the remaining TTL of an item.
	Lease(path tree.Path) (time.Duration, bool)
	// Origin returns the time and the author of a revision.
	Origin(ctx context.Context, revision uint64) (time.Time, string, error)
	// History yields the changes of an item, newest first.
	History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error]
}

var _ OperatorNode = (*cluster.Node)(nil)

// Access returns an error if the caller may not use path. An [Inspector] and an [Operator] ask it before they
// follow a queue to dead letters outside its own path, or name an entry of a reconciler. A nil Access allows all paths.
type Access func(path tree.Path) error

// State describes a declared path. At most one of its pointers is set, depending on the kind.
type State struct {
	// Summary is one short line for a person, such as "held, 2 waiting". It contains no text that users have stored.
	Summary string
	// Lock describes a lock, an election or a semaphore.
	Lock       *LockStatus
	Queue      *QueueStats
	Schedule   *ScheduleStatus
	Partitions *Assignment
}

// Inspector reads the state of recipes from their paths alone, without their configuration. It shows the node's local
// tree as it was when the Inspector was created, so use one for each listing. It is not safe for concurrent use.
type Inspector struct {
	node   OperatorNode
	access Access
	tree   *tree.Tree
	now    time.Time
	// letters counts the dead letters by their path and by the queue that they name. Many queues may share a path.
	letters map[countedStore]map[string]int
	visited int
}

// NewInspector returns an Inspector of the node's local state. It does not block; call [cluster.Node.Read] first for a
// linearizable result. Dead letters at a path that access rejects are neither counted nor listed.
func NewInspector(node OperatorNode, access Access) *Inspector {
	return &Inspector{node: node, access: access, tree: node.Tree(), now: time.Now(), letters: map[countedStore]map[string]int{}}
}

// Revision returns the revision that the Inspector shows.
func (in *Inspector) Revision() uint64 { return in.tree.Revision() }

// Visited returns how many items [Inspector.State] has visited so far, so that a listing can bound its work.
func (in *Inspector) Visited() int { return in.visited }

// Find returns the declaration of exactly path. The error is [cluster.ErrNotFound] if nothing is stored there, as for
// a free lock or a queue without tasks and workers, and [cluster.ErrWrongKind] if the path is no recipe.
func (in *Inspector) Find(path tree.Path) (cluster.Declaration, error) {
	d, err := findRecipe(in.node, path)
	return d, wrap("inspect", path, err)
}

// findRecipe implements Inspector.Find. Its errors describe no other path, which the caller may not be allowed to read.
func findRecipe(node OperatorNode, path tree.Path) (cluster.Declaration, error) {
	if err := validate(node, path); err != nil {
		return cluster.Declaration{}, err
	}
	// A recipe can appear or vanish between two calls of the node, and must not be taken for plain data then.
	before, exists := node.Tree().Get(path)
	d, declared := node.Declared(path)
	after, _ := node.Tree().Get(path)
	switch {
	case declared && len(d.Path) == len(path):
		return d, nil
	case declared && (d.Class == cluster.ClassSequence || owned.IsPart(d.Kind, path[len(d.Path)])), exists && before.Created() == after.Created():
		return cluster.Declaration{}, fmt.Errorf("%w: the path is not declared as a recipe", cluster.ErrWrongKind)
	}
	return cluster.Declaration{}, fmt.Errorf("%w: nothing is stored at the path: it is no recipe, or one that is not in use", cluster.ErrNotFound)
}

// otherKind returns the error for an action that needs another kind of recipe.
func otherKind(d cluster.Declaration, want string) error {
	return fmt.Errorf("%w: the recipe's kind is %q, not %q", cluster.ErrWrongKind, d.Kind, want)
}

// State returns the state of a declared path, with at most the given number of a lock's entries. It does not block, and
// tolerates malformed items and unknown kinds. It visits each entry of a lock and each partition, and for a queue
// what [Queue.Stats] visits.
func (in *Inspector) State(d cluster.Declaration, entries int) State {
	item, _ := in.tree.Get(d.Path)
	size := func(key string) int {
		child, _ := item.Child(key)
		return child.Len()
	}
	in.visited++
	switch d.Kind {
	case KindLock, KindSemaphore:
		status := in.lockStatus(d, entries)
		return State{Summary: status.summary(), Lock: status}
	case KindQueue:
		stats := in.queueStats(d.Path)
		return State{Summary: stats.summary(), Queue: &stats}
	case KindSchedule:
		status, err := ScheduleStatusIn(in.tree, d.Path)
		if err != nil {
			return State{Summary: "malformed status", Schedule: &status}
		}
		return State{Summary: status.summary(in.now), Schedule: &status}
	case KindPartitions:
		a, running := AssignmentAt(in.tree, d.Path)
		if in.visited += a.Count() + size("instances"); !running {
			return State{Summary: "no instances", Partitions: &a}
		}
		summary := counted(a.Count(), "partition") + " on " + counted(len(a.Instances), "instance")
		b, isReconciler := backlogAt(in.tree, d.Path)
		if isReconciler {
			summary = "reconciler with " + summary
		}
		summary = summarize(summary, unlessZero(len(a.Unowned()), "unowned"),
			unlessZero(b.waiting, "waiting"), unlessZero(b.failing, "failing"), unlessZero(b.givenUp, "given up"))
		return State{Summary: summary, Partitions: &a}
	case KindBarrier:
		return State{Summary: fmt.Sprint(size("waiting"), " waiting")}
	case KindMembers:
		return State{Summary: counted(item.Len(), "member")}
	case KindReaction:
		cursor, _ := item.Child("cursor")
		progress := onlyIf(cursor.Kind() == tree.Int, fmt.Sprint("done up to revision ", cursor.Value().Int()))
		return State{Summary: summarize(counted(size("line"), "instance"), progress)}
	case KindCounter, KindIDs:
		if item.Kind() != tree.Int {
			return State{Summary: "not an integer"}
		} else if d.Kind == KindIDs {
			return State{Summary: fmt.Sprint("reserved up to ", item.Value().Int())}
		}
		return State{Summary: fmt.Sprint("value ", item.Value().Int())}
	}
	return State{Summary: counted(item.Count()+1, "item")}
}

// Overdue returns how long before now the next firing should have started. It is 0 for a paused or running schedule.
func (s ScheduleStatus) Overdue(now time.Time) time.Duration {
	if s.Paused || s.Running || s.Next.IsZero() {
		return 0
	}
	return max(now.Sub(s.Next), 0)
}

func (s ScheduleStatus) summary(now time.Time) string {
	next := "next at "
	if s.Overdue(now) > time.Second {
		next = "overdue since "
	}
	return summarize(onlyIf(s.Paused, "paused"), onlyIf(s.Running, "running"), onlyIf(s.Requested && !s.Running, "run requested"),
		onlyIf(s.Last.Error != "", "last run failed"), onlyIf(!s.Paused && !s.Running && !s.Next.IsZero(), next+s.Next.UTC().Format(time.RFC3339)))
}

// summarize joins the parts that are not empty.
func summarize(parts ...string) string {
	if parts = slices.DeleteFunc(parts, func(part string) bool { return part == "" }); len(parts) == 0 {
		return "idle"
	}
	return strings.Join(parts, ", ")
}

func onlyIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func unlessZero(n int, state string) string { return onlyIf(n != 0, fmt.Sprint(n, " ", state)) }

func counted(n int, noun string) string { return fmt.Sprint(n, " ", noun, onlyIf(n != 1, "s")) }

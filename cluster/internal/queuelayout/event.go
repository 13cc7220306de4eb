package queuelayout

import (
	"strings"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// event is the beginning or the end of a task.
type event int

const (
	put event = iota
	done
	dead
	events
)

func isTask(path tree.Path) bool {
	return len(path) >= 3 && path[len(path)-2] == Tasks || inSequence(path)
}

func inSequence(path tree.Path) bool { return len(path) >= 4 && path[len(path)-3] == SequenceTasks }

// eventOf returns what write i of a change means, provided that its path is in a queue.
func eventOf(change *fsm.Change, i int) (_ event, ok bool) {
	write := &change.Writes[i]
	if !isTask(write.Path) {
		return 0, false
	}
	key := write.Path[len(write.Path)-1]
	if write.Value.Kind() != tree.Null {
		return put, uint64(PutRevision(key)) == change.Revision
	}
	if i > 0 {
		to := &change.Writes[i-1]
		if to.Value.Kind() == tree.Object && len(to.Path) > 0 && strings.HasPrefix(to.Path[len(to.Path)-1], key) {
			return dead, !isTask(to.Path)
		}
	}
	return done, true
}

// batch is the changes between two states.
type batch struct {
	before, after *fsm.State
	// known is the queue that was found last.
	known tree.Path
	// emptied has the text of the paths in fsm.Effects.Temporary, once it is needed.
	emptied map[string]bool
}

// queueOf returns the queue that contains the given task, if there is one.
func (b *batch) queueOf(task tree.Path) (tree.Path, bool) {
	path := task[:len(task)-2]
	if n := len(path); inSequence(task) && b.isQueue(path[:n-1]) {
		path = path[:n-1]
	} else if n > 2 && path[n-2] == Delayed && b.isQueue(path[:n-2]) {
		path = path[:n-2]
	} else if !b.isQueue(path) {
		return nil, false
	}
	b.known = path
	return path, true
}

func (b *batch) isQueue(path tree.Path) bool {
	if path.Equal(b.known) {
		return true
	}
	for _, state := range [...]*fsm.State{b.after, b.before} {
		if d, ok := state.Declared(path); ok && len(d.Path) == len(path) {
			return d.Kind == Kind
		}
	}
	if _, exists := b.after.Tree.Get(path); exists {
		return false
	}
	// A queue that was created and emptied within the batch is declared in neither state. The write that emptied it has
	// listed it as temporary.
	if b.emptied == nil {
		b.emptied = map[string]bool{}
		for _, change := range b.after.Changes {
			for _, removed := range change.Effects().Temporary {
				b.emptied[removed.String()] = true
			}
		}
	}
	return b.emptied[path.String()]
}

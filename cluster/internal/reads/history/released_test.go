package history

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// twins are two nodes with recent changes in memory, of which only one releases them.
type twins struct {
	*source
	releasing, whole *node
	// failure is the error of both nodes' files.
	failure error
}

// twinWindow is the limit of the twins' recent changes, and windowWrites is about how many writes fill it.
const twinWindow, windowWrites = 4 << 20, 100

// ballast makes a change count as that share of the window, at 128 bytes for each path.
var ballast = make([]tree.Path, twinWindow/windowWrites/128)

func newTwins(t *testing.T) *twins {
	w := &twins{source: newSource(t)}
	for _, n := range []**node{&w.releasing, &w.whole} {
		*n = newNode(t, failingFiles{inMemory(), &w.failure})
		published := applied.NewPublisher(w.states[0], twinWindow)
		if err := published.AwaitIndex(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		(*n).Applied, (*n).store.opt.Applied = published, published
	}
	return w
}

func (w *twins) each(do func(*node)) { do(w.releasing); do(w.whole) }

// put writes text on both nodes, and does the work of Store.Run. In memory, the change counts as far more than its encoding.
func (w *twins) put(path tree.Path, text string) {
	w.do(protocol.Operation{Kind: protocol.OpPut, Path: path, Value: tree.StringValue(text)})
	state := w.Machine.State()
	inflated := state
	inflated.Changes = slices.Clone(state.Changes)
	inflated.Changes[0].SetEffects(fsm.Effects{Leased: ballast})
	w.each(func(n *node) {
		n.store.Add(state)
		n.Applied.Publish(inflated)
	})
	w.tick()
}

func (w *twins) tick() {
	w.each((*node).tick)
	w.releasing.store.mu.Lock()
	defer w.releasing.store.unlock()
	w.releasing.store.release()
}

func (w *twins) write(changes int) {
	for range changes {
		revision := len(w.states)
		w.put(tree.Path{"items", fmt.Sprint(revision % 7)}, fmt.Sprintf("%0500d", revision))
	}
}

// compare checks that both nodes serve the same revisions.
func (w *twins) compare(t *testing.T) {
	t.Helper()
	oldest := w.whole.Oldest()
	if got := w.releasing.Oldest(); got != oldest {
		t.Fatalf("the oldest revision is %d, but %d without releases", got, oldest)
	}
	w.each(func(n *node) {
		n.has(w.source, (oldest+w.revision())/2)
		n.has(w.source, oldest)
	})
	if oldest > 0 {
		_, got := w.releasing.treeAt(oldest - 1)
		if _, want := w.whole.treeAt(oldest - 1); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("reading revision %d: %v, but %v without releases", oldest-1, got, want)
		}
	}
}

func TestReleasedChangesOutlastWhatHappensToTheFiles(t *testing.T) {
	for name, fault := range map[string]func(w *twins){
		"nothing":          func(*twins) {},
		"age limit":        func(*twins) { time.Sleep(2 * testAge) },
		"size limit":       func(w *twins) { w.each(func(n *node) { n.store.opt.Bytes = 16 << 10 }) },
		"low disk":         func(w *twins) { w.each(func(n *node) { n.shortage = 1 << 30 }) },
		"given up":         func(w *twins) { w.each(func(n *node) { n.store.giveUp(w.revision() - 60) }) },
		"no space to seal": func(w *twins) { w.failure = syscall.ENOSPC; w.each(func(n *node) { n.store.Sync() }); w.failure = nil },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTwins(t)
				w.write(windowWrites * 3 / 2)
				if window := w.releasing.Applied.Window(); window.Oldest == 0 || window.Released < window.Oldest+windowWrites/3 {
					t.Fatalf("too little is released: %+v", window)
				}
				fault(w)
				w.tick()
				for range 4 {
					w.compare(t)
					time.Sleep(2 * time.Minute) // the readers have suspended the release
					w.write(windowWrites / 3)
				}
			})
		})
	}
}

func TestReleasedChangesOfTheOpenSegmentOutlastAFailedWrite(t *testing.T) {
	w := newTwins(t)
	w.each(func(n *node) { n.store.opt.Bytes = 64 << 20 })
	w.write(windowWrites * 3 / 4)
	w.failure = errors.New("the disk has failed")
	w.each(func(n *node) { n.store.Sync() })
	released := w.releasing.Applied.Window().Released
	if w.write(windowWrites / 8); released == 0 || w.releasing.Applied.Window().Released != released {
		t.Errorf("released up to revision %d before the failure, and then %+v", released, w.releasing.Applied.Window())
	}
	w.compare(t)
	w.write(2 * windowWrites)
	if w.compare(t); len(w.releasing.store.mu.rescued) > 0 {
		t.Error("the store keeps changes that are no longer recent")
	}
}

func TestNothingIsReleasedThatTheStoreCannotServeCheaply(t *testing.T) {
	for name, prepare := range map[string]func(w *twins){
		"a small history": func(w *twins) { w.each(func(n *node) { n.store.opt.Bytes = 16 << 10 }) },
		"a failed disk":   func(w *twins) { w.failure = errors.New("the disk has failed") },
		"a full disk":     func(w *twins) { w.each(func(n *node) { n.shortage = 1 << 30 }) },
		"an outline": func(w *twins) {
			w.each(func(n *node) { n.store.opt.ChangeBytes = 16 << 10 })
			w.put(tree.Path{"large"}, fmt.Sprintf("%020000d", 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTwins(t)
			prepare(w)
			w.write(windowWrites * 3 / 4)
			if window := w.releasing.Applied.Window(); window.Released > 0 || window.Bytes < twinWindow*2/3 {
				t.Errorf("the window is %+v", window)
			}
		})
	}
}

func TestDamageToReleasedChangesIsReported(t *testing.T) {
	w := newTwins(t)
	w.write(windowWrites * 3 / 4)
	n := w.releasing
	damaged := n.store.mu.files[0]
	if err := n.store.opt.Files.Remove(damaged.name()); err != nil {
		t.Fatal(err)
	}
	if _, err := n.treeAt(0); err == nil {
		t.Fatal("the node has read a file that is gone")
	}
	if n.beginsAt(w.source, damaged.last); n.Oldest() != damaged.last {
		t.Errorf("the oldest revision is %d, want %d", n.Oldest(), damaged.last)
	}
}

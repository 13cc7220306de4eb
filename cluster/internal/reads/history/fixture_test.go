package history

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/appliedtest"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// node is a store and a reader without Raft. It keeps no recent changes in memory, so every read
// of the past uses the store or the peers.
type node struct {
	*Reader
	t        *testing.T
	store    *Store
	shortage int64
	peers    map[string]*node
	down     atomic.Bool
}

const (
	testBytes = 256 << 10
	testAge   = time.Hour
)

func newNode(t *testing.T, files Files) *node {
	n := &node{t: t, peers: make(map[string]*node)}
	published := applied.NewPublisher(fsm.New(nil).State(), 0)
	if err := published.AwaitIndex(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	n.store = Open(Options{
		Files: files, Applied: published, Age: testAge, Bytes: testBytes, ChangeBytes: 16 << 20, UnwrittenBytes: 4 << 20,
		Shortage: func() int64 { return n.shortage }, Log: hclog.NewNullLogger(),
	})
	var tasks *lifecycle.Group
	tasks = lifecycle.NewGroup(hclog.NewNullLogger(), func() error { tasks.Wait(); return nil })
	t.Cleanup(func() { _ = tasks.Stop() })
	n.Reader = NewReader(ReaderOptions{
		Applied: published, Store: n.store, Peers: &peer.Client{Caller: n, Timeout: time.Second, Tasks: tasks},
		Others: func() (ids []string) {
			for id := range n.peers {
				ids = append(ids, id)
			}
			return ids
		},
	})
	return n
}

// Call implements peer.Caller.
func (n *node) Call(ctx context.Context, id string, _ transport.Kind, body []byte) ([]byte, error) {
	if n.peers[id].down.Load() {
		return nil, transport.ErrNoHandler // as from a member that is starting, which may have any change
	}
	return n.peers[id].Serve(ctx, "", body)
}

// apply records a state's changes.
func (n *node) apply(state fsm.State) {
	n.store.Add(state)
	n.publish(state)
}

// install moves to a state as a snapshot does.
func (n *node) install(state fsm.State) {
	state.Changes = nil
	n.apply(state)
}

func (n *node) publish(state fsm.State) {
	state.Changes, state.Bytes = nil, 0
	n.Applied.Publish(state)
}

// tick does the periodic work of Store.Run.
func (n *node) tick() {
	n.store.mu.Lock()
	defer n.store.unlock()
	n.store.flush()
	n.store.trim()
}

// source is the replicated log, with the state at each revision.
type source struct {
	*appliedtest.Log
	states []fsm.State
	nodes  []*node
}

func newSource(t *testing.T, nodes ...*node) *source {
	s := &source{Log: appliedtest.NewLog(t), nodes: nodes}
	s.Entry(protocol.EncodeRaise(protocol.KnownLevel))
	s.states = append(s.states, s.Machine.State())
	return s
}

func (s *source) do(operations ...protocol.Operation) {
	s.Operate(operations...)
	state := s.Machine.State()
	if len(state.Changes) > 0 {
		s.states = append(s.states, state)
	}
	for _, n := range s.nodes {
		n.apply(state)
	}
}

// write makes changes of about 2 KB each.
func (s *source) write(changes int) {
	for range changes {
		text := fmt.Sprint(len(s.states), strings.Repeat("x", 1000))
		s.do(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"items", fmt.Sprint(len(s.states) % 7)}, Value: tree.StringValue(text)})
	}
}

func (s *source) revision() uint64 { return uint64(len(s.states) - 1) }

func (n *node) treeAt(revision uint64, scope ...tree.Path) (*tree.Tree, error) {
	ctx, session := n.Begin(n.t.Context())
	defer session.End()
	draft, err := session.Rewind(ctx, revision, scope, nil)
	if err != nil {
		return nil, err
	}
	return draft.Extract(revision), nil
}

// has checks that the node can rewind to revision, and replay from there to the present.
func (n *node) has(s *source, revision uint64) {
	n.t.Helper()
	ctx, session := n.Begin(n.t.Context())
	defer session.End()
	draft, err := session.Rewind(ctx, revision, nil, nil)
	if err != nil || draft.Tree().Digest() != s.states[revision].Tree.Digest() {
		n.t.Fatalf("revision %d of %d is wrong or missing: %v", revision, s.revision(), err)
	}
	edit := draft.Tree().Edit()
	for change, err := range draft.Changes(ctx, revision, s.revision()) {
		if revision++; err != nil || change.Revision != revision {
			n.t.Fatalf("got revision %d, want %d: %v", change.Revision, revision, err)
		}
		for _, write := range change.Writes {
			tree.Internals.Redo(edit, write)
		}
	}
	if edit.Tree().Digest() != s.Machine.State().Tree.Digest() {
		n.t.Fatalf("the replay ends at revision %d with another tree", revision)
	}
}

// beginsAt checks that oldest is the oldest revision that the node can read.
func (n *node) beginsAt(s *source, oldest uint64) {
	n.t.Helper()
	n.has(s, oldest)
	for _, revision := range []uint64{0, oldest - 1} {
		_, err := n.treeAt(revision)
		if gone, ok := errors.AsType[*CompactedError](err); !ok || *gone != (CompactedError{revision, oldest}) {
			n.t.Fatalf("reading revision %d: %v; want the oldest revision %d", revision, err, oldest)
		}
	}
}

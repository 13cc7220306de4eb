package web_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// fakeNode implements web.Backend without Raft: a real tree guarded by a mutex, with fault injection.
type fakeNode struct {
	// Backend is nil. Tests of the methods that are not faked use a real node.
	web.Backend
	account *account.Account
	// settings are set before the node is used.
	settings cluster.Settings
	mu       struct {
		sync.Mutex
		tree *tree.Tree
		// behind is what a local read sees while the node lags, else nil.
		behind *tree.Tree
		// changed is closed at the next change or fault.
		changed chan struct{}
		// fault is what every call that can fail returns, if not nil.
		fault   error
		status  cluster.Status
		metrics []cluster.Metric
		members []cluster.Member
		// done is closed by stop, and not replaced.
		done chan struct{}
		// watching counts the watches that have not ended.
		watching int
	}
}

// newFakeNode returns a ready node with an empty tree.
func newFakeNode() *fakeNode {
	n := &fakeNode{account: account.New(256<<20, nil)}
	n.mu.tree = tree.New()
	n.mu.changed, n.mu.done = make(chan struct{}), make(chan struct{})
	n.mu.status = cluster.Status{
		ID: "a", Cluster: "test", Role: cluster.RoleLeader, Leader: "a", Term: 2, Ready: true,
		Level: 1, KnownLevel: 2, CommitIndex: 8, AppliedIndex: 7, SnapshotIndex: 4, DiskFree: 1000, DiskLow: true,
	}
	n.mu.members = []cluster.Member{{ID: "a", Address: "host:7001", Voter: true, Leader: true, Self: true}, {ID: "b"}}
	return n
}

// populated returns a fake node with the state from populate.
func populated(t testing.TB) *fakeNode {
	n := newFakeNode()
	populate(t, n)
	return n
}

// fail makes every call return err, including calls that are blocked.
func (n *fakeNode) fail(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.fault = err
	n.wakeLocked()
}

// lag freezes the tree that local reads see, until catchUp is called.
func (n *fakeNode) lag() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.behind = n.mu.tree
}

func (n *fakeNode) catchUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.behind = nil
	n.wakeLocked()
}

// stop simulates Close or, if err is not nil, a fatal failure.
func (n *fakeNode) stop(err error) {
	n.setStatus(func(s *cluster.Status) { s.Role, s.Err, s.NotReady = cluster.RoleStopped, err, cluster.ErrClosed })
	close(n.mu.done)
	n.fail(cluster.ErrClosed)
}

func (n *fakeNode) Done() <-chan struct{} { return n.mu.done }

func (n *fakeNode) Err() error { return n.Status().Err }

func (n *fakeNode) setStatus(change func(*cluster.Status)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(&n.mu.status)
}

func (n *fakeNode) wakeLocked() {
	close(n.mu.changed)
	n.mu.changed = make(chan struct{})
}

func (n *fakeNode) watching() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.watching
}

func (n *fakeNode) Status() cluster.Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.mu.status
	s.Revision, s.Digest, s.Items = n.mu.tree.Revision(), n.mu.tree.Digest(), n.mu.tree.Len()
	return s
}

func (n *fakeNode) Members() []cluster.Member { return n.mu.members }

func (n *fakeNode) Metrics() []cluster.Metric { return n.mu.metrics }

// Survey reports this node as responding and all others as unreachable.
func (n *fakeNode) Survey(context.Context) []cluster.MemberReport {
	s := n.Status()
	var reports []cluster.MemberReport
	for _, member := range n.Members() {
		report := cluster.MemberReport{Member: member, Err: errors.New("member b does not answer")}
		if member.Self {
			report = cluster.MemberReport{Member: member, Role: s.Role, Term: s.Term, Ready: s.Ready, Revision: s.Revision,
				Items: s.Items, DiskLow: s.DiskLow, RoundTrip: 1500 * time.Microsecond, Writes: 4, WriteTime: time.Second / 4,
				Version: "v1.2.0", KnownLevel: 3}
		}
		reports = append(reports, report)
	}
	return reports
}

// AddMember and the following methods modify the member list.
func (n *fakeNode) AddMember(_ context.Context, member cluster.Peer) error {
	n.mu.members = append(n.mu.members, cluster.Member{ID: member.ID, Address: member.Address})
	return n.mu.fault
}

func (n *fakeNode) RemoveMember(_ context.Context, id string) error {
	n.mu.members = slices.DeleteFunc(n.mu.members, func(m cluster.Member) bool { return m.ID == id })
	return n.mu.fault
}

func (n *fakeNode) PromoteMember(_ context.Context, id string) error {
	return n.editMember(id, func(m *cluster.Member) { m.Voter = true })
}

func (n *fakeNode) DemoteMember(_ context.Context, id string) error {
	return n.editMember(id, func(m *cluster.Member) { m.Voter = false })
}

func (n *fakeNode) TransferLeadership(_ context.Context, id string) error {
	for i := range n.mu.members {
		n.mu.members[i].Leader = false
	}
	return n.editMember(id, func(m *cluster.Member) { m.Leader = true })
}

func (n *fakeNode) editMember(id string, edit func(*cluster.Member)) error {
	for i := range n.mu.members {
		if n.mu.members[i].ID == id {
			edit(&n.mu.members[i])
			return n.mu.fault
		}
	}
	return &cluster.Error{Operation: "change member", Err: cluster.ErrNotFound}
}

func (n *fakeNode) QuotaPatterns() []cluster.QuotaPattern { return nil }

func (n *fakeNode) QuotaAt(tree.Path) cluster.QuotaUse { return cluster.QuotaUse{} }

func (n *fakeNode) Quotas() []cluster.QuotaUse { return nil }

func (n *fakeNode) Settings() cluster.Settings { return n.settings }

// Decide applies the transaction, and publishes the new tree if it succeeds.
func (n *fakeNode) Decide(_ context.Context, transaction cluster.Transaction) (cluster.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.fault != nil {
		return cluster.Result{}, n.mu.fault
	}
	next, result, err := transaction.Try(n.mu.tree)
	if err != nil {
		return result, err
	}
	n.mu.tree = next
	n.wakeLocked()
	return result, nil
}

// unknownWrite is the write whose outcome the fake node knows.
var unknownWrite = cluster.WriteID{Session: 2048, Sequence: 17}

func (n *fakeNode) Outcome(_ context.Context, id cluster.WriteID) (cluster.Result, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.mu.fault != nil:
		return cluster.Result{}, n.mu.fault
	case id == unknownWrite:
		_, result, err := cluster.Transaction{Then: []cluster.Op{cluster.Delete(tree.Path{"none"}), cluster.Add(tree.Path{"n"}, 5)}}.Try(tree.New())
		return result, err
	case id.Session == unknownWrite.Session:
		return cluster.Result{}, &cluster.Error{Operation: "write", Revision: 3, Err: cluster.ErrGivenUp}
	}
	return cluster.Result{}, &cluster.Error{Operation: "write", Err: &cluster.UnknownOutcome{ID: id, Err: protocol.ErrUnknownSession}}
}

func (n *fakeNode) Backup(_ context.Context, w io.Writer) (cluster.Backup, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.mu.fault != nil {
		return cluster.Backup{}, n.mu.fault
	}
	b := cluster.Backup{Cluster: "test", Tree: n.mu.tree}
	_, err := b.WriteTo(w)
	return b, err
}

// Restore reports progress in three steps.
func (n *fakeNode) Restore(ctx context.Context, b cluster.Backup, progress func(arrived, total int64), conditions ...cluster.Condition) (uint64, error) {
	for arrived := range int64(3) {
		progress(arrived+1, 3)
	}
	if _, err := n.Decide(ctx, cluster.Transaction{If: conditions}); err != nil {
		return 0, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	edit := n.mu.tree.Edit()
	edit.Restore(b.Tree)
	n.mu.tree = edit.Tree()
	n.wakeLocked()
	return n.mu.tree.Revision(), nil
}

func (n *fakeNode) Read(context.Context) (*tree.Tree, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.tree, n.mu.fault
}

func (n *fakeNode) ReadAt(ctx context.Context, revision uint64) (*tree.Tree, error) {
	for {
		t, changed, err := n.next()
		if err != nil || t.Revision() >= revision {
			return t, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// next returns the local tree and a channel that is closed when it changes.
func (n *fakeNode) next() (*tree.Tree, <-chan struct{}, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cmp.Or(n.mu.behind, n.mu.tree), n.mu.changed, n.mu.fault
}

func (n *fakeNode) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	return func(yield func(cluster.Event, error) bool) {
		n.countWatch(1)
		defer n.countWatch(-1)
		var last cluster.Event
		for first := true; ; first = false {
			t, changed, err := n.next()
			if err != nil {
				yield(cluster.Event{}, err)
				return
			}
			value, exists := query.Eval(t)
			if first || exists != last.Exists || !value.Equal(last.Value) {
				last = cluster.Event{Revision: t.Revision(), Value: value, Exists: exists, Synced: first}
				if !first {
					last.Reasons = cluster.Reasons(0).With(cluster.ReasonWrite)
				}
				if !yield(last, nil) {
					return
				}
			}
			select {
			case <-changed:
			case <-ctx.Done():
				yield(cluster.Event{}, context.Cause(ctx))
				return
			}
		}
	}
}

func (n *fakeNode) countWatch(d int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.watching += d
}

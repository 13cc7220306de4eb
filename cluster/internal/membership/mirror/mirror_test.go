package mirror

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/leader/leadership"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/membership/zones"
	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// member is a Server without Raft.
type member struct {
	*Server
	t        *testing.T
	machine  *fsm.Machine
	logs     *raft.InmemStore
	session  uint64
	sequence uint64
}

func newMember(t *testing.T, sharedBytes int) *member {
	m := &member{t: t, logs: raft.NewInmemStore()}
	published := applied.NewPublisher(fsm.New(nil).State(), 0)
	m.machine = fsm.New(published.Publish)
	members := membership.NewView(nil, new(raftstate.Ref))
	members.SetCommitted(1, raft.Configuration{Servers: []raft.Server{{ID: "a"}}})
	m.Server = NewServer(ServerOptions{
		Reissued: func(context.Context, uint64, int64) (bool, error) { return false, nil },
		Applied:  published, Members: members, Log: hclog.NewNullLogger(), Feed: new(Feed), Logs: m.logs, SharedBytes: sharedBytes,
		Status: func() Status { return Status{ID: "a", Leader: "a"} }, Heartbeat: time.Hour,
		Freeze: func() (raft.FSMSnapshot, fsm.State, error) {
			frozen, err := m.machine.Snapshot()
			return frozen, m.machine.State(), err
		},
	})
	m.commit(protocol.EncodeRaise(protocol.KnownLevel))
	m.session = m.commit(protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)).Detail
	return m
}

// commit applies a command, after an entry that Raft keeps to itself.
func (m *member) commit(command []byte) protocol.Answer {
	index := m.machine.State().Index + 2
	entry := &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: protocol.EncodeEntry([][]byte{command})}
	_ = m.logs.StoreLogs([]*raft.Log{{Index: index - 1, Term: 1, Type: raft.LogNoop}, entry})
	m.Feed.Committed([]*raft.Log{entry})
	return m.machine.Apply(entry).(fsm.Applied).Answers[0]
}

func (m *member) command(o protocol.Operation) []byte {
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: []protocol.Operation{o}})
	if err != nil {
		m.t.Fatal(err)
	}
	m.sequence++
	return protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: m.session, Sequence: m.sequence, Floor: m.sequence}, body)
}

func (m *member) write(bytes int) {
	text := strings.Repeat(string(rune('a'+m.sequence%26)), bytes)
	m.commit(m.command(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"x"}, Value: tree.StringValue(text)}))
}

// subscribe connects a mirror that reads nothing until the returned function is called.
func (m *member) subscribe() (f *Follower, start func()) {
	own, other := net.Pipe()
	var served sync.WaitGroup
	served.Go(func() { m.ServeFeed(m.t.Context(), "mirror", other) })
	f = NewFollower(FollowerOptions{
		Freshness: readindex.NewFreshness(0),
		Zones:     new(zones.Table),
		Identity:  new(bootid.Store),
		Limits:    func(map[string]int64) (own, cluster int64) { return 1, 1 },
		Machine:   fsm.New(nil), SetBudgets: func(map[string]int64) {},
		Members: membership.NewView(nil, new(raftstate.Ref)), Leaders: leadership.NewTracker(leadership.Options{Log: hclog.NewNullLogger()}),
		Tasks: lifecycle.NewGroup(hclog.NewNullLogger(), nil), Log: hclog.NewNullLogger(),
	})
	up := &upstream{wire: newWire(own, maxFeedBytes, 256, 256)}
	up.status, _ = expectJSON[Status](up.wire, msgStatus)
	_ = up.wire.send(encodeJSON(msgSubscribe, subscription{}))
	m.t.Cleanup(func() {
		own.Close()
		served.Wait()
	})
	return f, func() { served.Go(func() { _ = (&receiver{Follower: f, up: up}).run() }) }
}

func (m *member) expectEqual(f *Follower) {
	m.t.Helper()
	time.Sleep(time.Second)
	if got, want := f.Machine.State(), m.machine.State(); got.Index != want.Index || got.Tree.Digest() != want.Tree.Digest() {
		m.t.Fatalf("the mirror is at entry %d, the member at %d", got.Index, want.Index)
	}
}

func TestMirrorsThatStartTogetherShareASmallSnapshot(t *testing.T) {
	for sharedBytes, wantEncoded := range map[int]uint64{1 << 20: 1, 1000: 20} {
		synctest.Test(t, func(t *testing.T) {
			m := newMember(t, sharedBytes)
			m.write(600 << 10)
			var mirrors []*Follower
			for range 20 {
				f, start := m.subscribe()
				mirrors = append(mirrors, f)
				start()
			}
			for _, f := range mirrors {
				m.expectEqual(f)
			}
			if sent, encoded := m.SnapshotsSent(); sent != 20 || encoded != wantEncoded {
				t.Errorf("%d snapshots were sent, and %d encoded", sent, encoded)
			}
		})
	}
}

func TestOnlyAFewSnapshotsAreSentAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, 0)
		m.write(600 << 10)
		for range 3 * snapshotTransfers {
			own, other := net.Pipe()
			go m.ServeFeed(t.Context(), "stalled", other)
			defer own.Close()
			w := newWire(own, maxFeedBytes, 256, 256)
			_, _, _ = w.receive()
			_ = w.send(encodeJSON(msgSubscribe, subscription{}))
			_, _, _ = w.receive()
			_, _, _ = w.receive()
		}
		synctest.Wait()
		if sent, _ := m.SnapshotsSent(); sent != snapshotTransfers {
			t.Errorf("%d transfers at once", sent)
		}
		f, start := m.subscribe()
		start()
		time.Sleep(3 * writeTimeout) // the stalled mirrors are dropped
		m.expectEqual(f)
	})
}

func TestFeedIsBoundedAndSharedByAllMirrors(t *testing.T) {
	m := newMember(t, 0)
	m.write(10)
	if len(m.Feed.entries) > 0 {
		t.Error("entries are encoded without a mirror")
	}
	m.Feed.addReaders(2)
	slow := m.Feed.last()
	for range 50 {
		m.write(200 << 10)
	}
	fast := m.Feed.last()
	m.write(10)
	first, second := m.Feed.since(fast, nil), m.Feed.since(fast, nil)
	if first.behind || len(first.messages) != 1 || &first.messages[0][0] != &second.messages[0][0] || m.Feed.bytes > feedBytes {
		t.Errorf("%d messages, and the feed has %d bytes", len(first.messages), m.Feed.bytes)
	}
	late := m.Feed.since(slow, nil)
	if !late.behind || !m.readLog(&late) || late.next.index != slow.index+4 {
		t.Errorf("a slow mirror gets to entry %d from %d", late.next.index, slow.index)
	}
	_ = m.logs.DeleteRange(1, slow.index+2)
	if late = m.Feed.since(slow, nil); m.readLog(&late) {
		t.Error("a mirror behind the log does not reload")
	}
}

// Until a member has discarded its log after an installed snapshot, that may have uncommitted entries.
func TestLogBeforeAnInstalledSnapshotIsNotStreamed(t *testing.T) {
	m := newMember(t, 0)
	at := m.Feed.last()
	_ = m.logs.StoreLog(&raft.Log{Index: at.index + 1, Term: 1, Type: raft.LogCommand})
	m.Feed.Installed(at.index + 1)
	if n := m.Feed.since(at, nil); !n.behind || m.readLog(&n) {
		t.Errorf("%d entries are streamed", len(n.messages))
	}
}

func TestMirrorRejectsAGapAndIgnoresWhatItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, 0)
		var old bytes.Buffer
		frozen, _, _ := m.Freeze()
		_ = m.encodeSnapshot(frozen, func(message []byte) error { _, err := old.Write(message); return err })
		m.write(1)
		f, start := m.subscribe()
		start()
		m.expectEqual(f)

		own, other := net.Pipe()
		defer own.Close()
		go func() { _, _ = other.Write(old.Bytes()) }()
		r, at := &receiver{Follower: f, up: &upstream{wire: newWire(own, maxFeedBytes, 256, 256)}}, m.machine.State().Index
		entry := func(previous, index uint64) []byte {
			return encodeEntry(previous, &raft.Log{Index: index, Type: raft.LogCommand})[headerBytes:]
		}
		if err := errors.Join(r.load(), r.add(entry(at-2, at))); err != nil || len(r.batch) > 0 {
			t.Errorf("an old snapshot and entry: %v", err)
		}
		if err := r.add(entry(at+1, at+2)); !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("a gap: %v", err)
		}
		m.expectEqual(f)
	})
}

func TestMirrorStopsIfItsDigestDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMember(t, 0)
		f, start := m.subscribe()
		start()
		m.expectEqual(f)
		m.commit(protocol.EncodeCheckpoint(protocol.Checkpoint{}))
		other := m.machine.State().Checkpoint
		other.Digest[0]++
		m.Feed.Committed([]*raft.Log{{Index: other.Index + 1, Type: raft.LogCommand, Data: protocol.EncodeEntry([][]byte{protocol.EncodeCheckpoint(other)})}})
		if time.Sleep(time.Second); !errors.Is(f.Machine.State().Err, fsm.ErrDiverged) {
			t.Errorf("the mirror keeps running: %v", f.Machine.State().Err)
		}
	})
}

// callerFunc implements peer.Caller.
type callerFunc func(kind transport.Kind)

func (f callerFunc) Call(_ context.Context, _ string, kind transport.Kind, _ []byte) ([]byte, error) {
	f(kind)
	return nil, nil
}

func TestRelayPassesOnlyHarmlessRequests(t *testing.T) {
	m := newMember(t, 0)
	var passed []transport.Kind
	m.Caller = callerFunc(func(kind transport.Kind) { passed = append(passed, kind) })
	m.ServeWorkers = func(context.Context, string, []byte) ([]byte, error) { return nil, nil }
	for kind := range 256 {
		if kind := transport.Kind(kind); kind != peer.KindForward && kind != peer.KindReadIndex {
			for _, request := range [][]byte{addressed("a", nil), addressed("host:1", nil), nil, {9, 'a'}} {
				_, _ = m.Relay(t.Context(), "mirror", kind, request)
			}
		}
	}
	if want := []transport.Kind{peer.KindLevel, peer.KindReport, peer.KindVersion, peer.KindHistory, peer.KindMirrors, peer.KindLoad, peer.KindTurn, peer.KindEndTurn, peer.KindOwnWorkers, peer.KindScheduling}; !slices.Equal(passed, want) {
		t.Errorf("passed %v, want %v", passed, want)
	}
	for want, operation := range map[error]protocol.Operation{
		ErrMembership: {Kind: protocol.OpSettings, Value: protocol.Settings{Voters: 5}.Value()},
		nil:           {Kind: protocol.OpPut, Path: tree.Path{"voters"}},
	} {
		if err := checkCommand(m.command(operation)); err != want {
			t.Errorf("%v: %v", operation.Kind, err)
		}
	}
}

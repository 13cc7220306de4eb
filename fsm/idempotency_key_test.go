package fsm

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// replica applies one command per entry to a machine, each in a new sequence number of its session.
type replica struct {
	t *testing.T
	*Machine
	session uint64
}

func newReplica(t *testing.T, level protocol.Level) *replica {
	r := &replica{t: t, Machine: New(nil)}
	r.run(protocol.EncodeRaise(level))
	r.reopen()
	return r
}

func (r *replica) run(command []byte) protocol.Answer {
	r.t.Helper()
	return applied(r.t, r.Machine, commandLog(r.State().Index+1, command))[0]
}

// reopen continues from a snapshot, in a new session.
func (r *replica) reopen() {
	r.Machine = restored(r.t, persist(r.t, r.Machine))
	r.session = r.run(openCommand()).Detail
}

func (r *replica) write(key *protocol.Key, operations ...protocol.Operation) protocol.Answer {
	r.t.Helper()
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
	if err == nil && key != nil {
		body, err = protocol.AppendKey(body, *key)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	sequence := r.State().Index
	return r.run(protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: r.session, Sequence: sequence, Floor: sequence}, body))
}

func (r *replica) has(key string) bool {
	_, ok := r.State().Tree.Get(tree.Path{key})
	return ok
}

var increment = protocol.Operation{Kind: protocol.OpAdd, Path: tree.Path{"n"}, Value: tree.IntValue(1)}

func testKey(caller uint8, id int) *protocol.Key {
	return &protocol.Key{Caller: caller, ID: [16]byte{caller, byte(id), byte(id >> 8)}, Earliest: math.MaxUint64, Capacity: 32 << 10}
}

func TestKeyReturnsTheFirstAnswerInAnySession(t *testing.T) {
	r, remove := newReplica(t, protocol.KeyLevel), protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"n"}}
	rejected, added := r.write(testKey(0, 1), remove), r.write(testKey(0, 2), increment)
	r.write(nil, increment)
	r.reopen()
	before := r.State()
	if got := r.write(testKey(0, 1), remove); got.Code != protocol.CodeNotFound || !reflect.DeepEqual(got, rejected) {
		t.Errorf("got %+v, want %+v", got, rejected)
	}
	if got := r.write(testKey(0, 2), increment); got.Revision != added.Revision || got.Results[0].Int() != 1 {
		t.Errorf("got %+v, want %+v", got, added)
	}
	other, lookup := testKey(0, 2), testKey(0, 3)
	other.Request[15], lookup.Earliest = 1, 0
	if got := r.write(other, increment); !errors.Is(got.Code.Err(), protocol.ErrKeyReused) {
		t.Errorf("another request: %+v", got)
	}
	if got := r.write(lookup, increment); got.Code != protocol.CodeNotFound {
		t.Errorf("lookup of an unknown key: %+v", got)
	}
	if after := r.State(); after.Tree.Revision() != before.Tree.Revision() || after.Lives.Digest() != before.Lives.Digest() {
		t.Error("the state has changed")
	}
}

func TestBusyCallerDisplacesOnlyItsOwnKeys(t *testing.T) {
	r := newReplica(t, protocol.KeyLevel)
	r.write(testKey(1, 0), increment)
	memory := r.State().Memory()
	var last protocol.Answer
	for id := range 1000 {
		last = r.write(testKey(2, id), increment)
		if s := r.State(); s.KeyMemory() > 32<<10 || s.Memory() != memory {
			t.Fatalf("the keys take %d bytes, and the state %d instead of %d", s.KeyMemory(), s.Memory(), memory)
		}
	}
	if s := r.State(); !s.HasKey(*testKey(1, 0)) || s.HasKey(*testKey(2, 0)) || !s.HasKey(*testKey(2, 950)) {
		t.Error("the wrong keys were discarded")
	}
	displaced, unsent := testKey(2, 0), testKey(2, 1000)
	displaced.Earliest, unsent.Earliest = 2, last.Revision+1
	if got := r.write(displaced, increment); got.Code != protocol.CodeAnswered {
		t.Errorf("retry with a displaced key: %+v", got)
	}
	if got := r.write(unsent, increment); got.Revision != last.Revision+1 {
		t.Errorf("retry of a write that never arrived: %+v", got)
	}
	tiny := testKey(3, 0)
	tiny.Capacity = 0
	for range 500 {
		tiny.ID[5]++
		r.write(tiny, increment)
	}
	if left := r.State().KeyMemory(); left != 0 {
		t.Errorf("%d bytes are left without any capacity", left)
	}
}

func TestKeyLivesForOneToTwoDays(t *testing.T) {
	r := newReplica(t, protocol.KeyLevel)
	r.write(testKey(0, 1), increment)
	r.run(protocol.EncodeTick(protocol.SessionTTL - 1)) // this time may have passed before the write
	r.write(testKey(0, 2), increment)
	for i, step := range []struct {
		elapsed       uint64
		first, second bool
	}{{protocol.SessionTTL - 1, true, true}, {1, false, true}, {protocol.SessionTTL, false, false}} {
		r.run(protocol.EncodeTick(step.elapsed))
		if s := r.State(); s.HasKey(*testKey(0, 1)) != step.first || s.HasKey(*testKey(0, 2)) != step.second {
			t.Errorf("step %d: %v", i, s.Lives.Root().Value())
		}
	}
}

func TestKeysBeginWithTheirLevel(t *testing.T) {
	r := newReplica(t, protocol.KeyLevel-1)
	if got := r.write(testKey(0, 1), increment); got.Code != protocol.CodeInvalid {
		t.Errorf("below the level: %+v", got)
	}
	ignored := r.write(nil, increment) // as an earlier release would send it
	r.run(protocol.EncodeRaise(protocol.KeyLevel))
	retry := testKey(0, 1)
	retry.Earliest = ignored.Revision
	if got := r.write(retry, increment); got.Code != protocol.CodeAnswered {
		t.Errorf("retry of a write from before the raise: %+v", got)
	}
}

func (r *replica) ephemeral(key string, ttl int64) {
	r.t.Helper()
	if got := r.write(nil, set(r.t, key, "1"), protocol.Operation{Kind: protocol.OpEphemeral, Value: tree.IntValue(ttl)}); got.Code != protocol.CodeOK {
		r.t.Fatalf("%+v", got)
	}
}

// elapse starts the leases, and then lets time pass.
func (r *replica) elapse(milliseconds uint64) {
	for _, elapsed := range []uint64{0, 0, milliseconds} {
		r.run(protocol.EncodeTick(elapsed))
	}
}

func TestEachEphemeralItemKeepsItsOwnTTL(t *testing.T) {
	r := newReplica(t, protocol.LeasePerTTLLevel-1)
	r.ephemeral("old", 5000)
	r.run(protocol.EncodeRaise(protocol.LeasePerTTLLevel))
	r.ephemeral("long", 600_000)
	r.ephemeral("short", 1000)
	r.ephemeral("middle", 3000)
	r.elapse(900)
	if ttl, _ := r.State().SessionTTL(r.session); ttl != 1000 {
		t.Errorf("the node would refresh for a TTL of %d ms", ttl)
	}
	r.run(protocol.AppendCommand(nil, protocol.KindRefresh, protocol.Header{Session: r.session}, nil))
	r.elapse(0)
	r.Machine = restored(t, persist(t, r.Machine))
	now := uint64(0)
	for _, item := range []struct {
		key string
		ttl uint64
	}{{"short", 1000}, {"middle", 3000}, {"old", 5000}, {"long", 600_000}} {
		r.elapse(item.ttl - now)
		early := !r.has(item.key)
		r.elapse(1)
		if early || r.has(item.key) {
			t.Errorf("%s: gone at its TTL: %t, present after it: %t", item.key, early, r.has(item.key))
		}
		now = item.ttl + 1
	}
}

func TestEphemeralTTLCountsFromTheWrite(t *testing.T) {
	r := newReplica(t, protocol.LeasePerTTLLevel)
	r.ephemeral("first", 1000)
	r.elapse(900)
	r.ephemeral("second", 1000)
	r.elapse(900)
	if !r.has("second") {
		t.Error("the item inherited a lease that had almost expired")
	}
}

func TestManyEphemeralTTLsShareBoundedLeases(t *testing.T) {
	r := newReplica(t, protocol.LeasePerTTLLevel)
	const items, step = 500, 100
	for i := 1; i <= items; i++ {
		r.ephemeral(fmt.Sprint("k", i), int64(i*step))
	}
	all, _ := r.State().Lives.Get(atRecords)
	if leases := len(sessionRecords(all, r.session, items)); leases > 2*maxExactTTLs {
		t.Errorf("%d leases", leases)
	}
	for now := 1; now < items/2; now++ {
		r.elapse(step)
		if overdue := now*8/9 - 1; !r.has(fmt.Sprint("k", now)) || r.has(fmt.Sprint("k", overdue)) {
			t.Fatalf("at %d ms, item %d is gone or item %d is left", now*step, now, overdue)
		}
	}
	r.run(protocol.AppendCommand(nil, protocol.KindLeave, protocol.Header{Session: r.session}, nil))
	r.elapse(0)
	if r.State().Tree.Len() != 0 {
		t.Errorf("%d items outlive the session", r.State().Tree.Len())
	}
}

func TestRetryFromAnotherClusterIsNotApplied(t *testing.T) {
	for _, level := range []protocol.Level{protocol.KeyLevel, protocol.ForeignKeyLevel} {
		r := newReplica(t, level)
		r.write(testKey(0, 0), increment)
		submit := func(kind protocol.Kind) func([]byte, error) {
			return func(body []byte, err error) {
				sequence := r.State().Index
				if got := r.run(protocol.AppendCommand(nil, kind, protocol.Header{Session: r.session, Sequence: sequence, Floor: sequence}, body)); err != nil || got.Code != protocol.CodeOK {
					t.Fatalf("%v: %v, %+v", kind, err, got)
				}
			}
		}
		submit(protocol.KindStage)(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: encodeBackup(t, Backup{Tree: r.State().Tree})}))
		submit(protocol.KindRestoreAt)(protocol.EncodeRestoreAt(protocol.Parts{Restore: 7, Count: 1}, protocol.RestorePoint{Floor: 1000, Foreign: true}, nil))
		r.reopen()
		for _, c := range []struct {
			id       int
			earliest uint64
			lost     bool
		}{{1, 1001, false}, {2, 1, true}, {3, 1000, true}, {4, 2000, true}, {5, math.MaxUint64, false}, {0, 1, false}} {
			key, want := testKey(0, c.id), protocol.CodeOK
			key.Earliest = c.earliest
			if c.lost && level >= protocol.ForeignKeyLevel {
				want = protocol.CodeAnswered
			}
			if lost, got := r.State().KeyMayBeLost(*key), r.write(key, increment); lost != c.lost || got.Code != want {
				t.Errorf("level %d, %+v: KeyMayBeLost is %t, and the result %+v", level, c, lost, got)
			}
		}
	}
}

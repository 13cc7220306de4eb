package fsm

import (
	"fmt"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// leaser applies successive entries to a machine, in one session.
type leaser struct {
	t        *testing.T
	m        *Machine
	index    uint64
	session  uint64
	sequence uint64
}

func newLeaser(t *testing.T) *leaser {
	m := New(nil)
	return &leaser{t: t, m: m, index: 1, session: opened(t, m, 1)}
}

func (l *leaser) apply(commands ...[]byte) {
	l.t.Helper()
	l.index++
	for _, answer := range applied(l.t, l.m, commandLog(l.index, commands...)) {
		if answer.Code != protocol.CodeOK {
			l.t.Fatal(answer.Code.Err())
		}
	}
}

func (l *leaser) command(operations ...protocol.Operation) []byte {
	l.sequence++
	return applyCommand(protocol.Header{Session: l.session, Sequence: l.sequence, Floor: l.sequence}, nil, operations)
}

// leased returns the operations that insert an item with a lease.
func leased(key string, ttl int64) []protocol.Operation {
	path := tree.Path{"leased", key}
	return []protocol.Operation{{Kind: protocol.OpInsert, Path: path}, {Kind: protocol.OpExpire, Path: path, Value: tree.IntValue(ttl)}}
}

// An item that is removed before its lease expires leaves a stale record, which must be collected.
func TestStaleLeasesAreCollected(t *testing.T) {
	tier.Slow(t)
	l := newLeaser(t)
	for i := range 500 {
		l.apply(l.command(leased(fmt.Sprint("stays", i), MaxLease)...))
	}
	peak := 0
	for i := range 10 * minSweepRecords {
		key := fmt.Sprint("goes", i)
		l.apply(l.command(leased(key, MaxLease)...), l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"leased", key}}))
		if i%100 == 0 {
			l.apply(protocol.EncodeTick(1))
		}
		held, _ := l.m.State().Lives.Get(tree.Path{indexRecords})
		peak = max(peak, held.Len())
	}
	if peak > minSweepRecords {
		t.Errorf("there were %d leases of 500 items", peak)
	}
	for i := range 500 {
		if _, ok := l.m.State().Lease(tree.Path{"leased", fmt.Sprint("stays", i)}); !ok {
			t.Fatalf("item %d has lost its lease", i)
		}
	}
}

// The remaining leases expire in the following ticks, which are due immediately.
func TestExpiriesPerTickAreBounded(t *testing.T) {
	l := newLeaser(t)
	const items = 2*maxExpiriesPerTick + 10
	for i := range items {
		l.apply(l.command(leased(fmt.Sprint(i), 5)...))
	}
	l.apply(protocol.EncodeTick(0), protocol.EncodeTick(0))
	for _, left := range []int{maxExpiriesPerTick + 10, 10, 0} {
		l.apply(protocol.EncodeTick(6))
		item, _ := l.m.State().Tree.Get(tree.Path{"leased"})
		wait, needed := l.m.State().NextTick()
		if item.Len() != left || needed != (left > 0) || wait != 0 {
			t.Errorf("%d items are left, want %d; another tick is needed in %d: %v", item.Len(), left, wait, needed)
		}
	}
}

// A lease starts at the second tick after it is granted.
func TestLeaseRunsFromSecondTickToExpiry(t *testing.T) {
	l := newLeaser(t)
	l.apply(l.command(leased("a", 5)...))
	for i, want := range []bool{false, true, true, false} {
		l.apply(protocol.EncodeTick(3))
		if got := l.m.State().LeaseRuns(); got != want {
			t.Errorf("after tick %d it runs: %v", i+1, got)
		}
	}
}

// A stale lease would otherwise cause one log entry per second until it expires.
func TestRemovedItemDoesNotKeepTheClockTicking(t *testing.T) {
	l := newLeaser(t)
	l.apply(l.command(leased("a", MaxLease)...))
	l.apply(protocol.EncodeTick(0), protocol.EncodeTick(0))
	l.apply(l.command(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"leased", "a"}}))
	l.apply(protocol.EncodeTick(1000))
	if wait, needed := l.m.State().NextTick(); needed {
		t.Errorf("the next tick is needed in %d", wait)
	}
}

func TestClockDoesNotOverflow(t *testing.T) {
	tier.Slow(t)
	l := newLeaser(t)
	for range 1_000_000 {
		if l.m.State().Clock == clockMax {
			break
		}
		l.m.Apply(commandLog(l.index+1, protocol.EncodeTick(MaxLease)))
		l.index++
	}
	// The original session has expired.
	l.index++
	l.session, l.sequence = opened(t, l.m, l.index), 0
	l.apply(l.command(leased("a", MaxLease)...))
	l.apply(protocol.EncodeTick(MaxLease), protocol.EncodeTick(MaxLease))
	if clock := l.m.State().Clock; clock != clockMax || l.m.State().Err != nil {
		t.Errorf("the clock is at %d, %v", clock, l.m.State().Err)
	}
}

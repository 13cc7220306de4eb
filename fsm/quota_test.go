package fsm

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// A write under a quota with enough headroom needs no savepoint.
func TestQuotaWithHeadroomNeedsNoSavepoint(t *testing.T) {
	draft := NewDraft(tree.New())
	if err := draft.setQuota(protocol.Operation{Path: tree.Path{"users"}, Value: Quota{Items: 1000}.Value()}); err != nil {
		t.Fatal(err)
	}
	operations := []protocol.Operation{set(t, "users.ann", "1")}
	for size, near := range map[int]bool{10: false, 100: true} {
		draft.size = size
		if draft.nearQuota(operations) != near {
			t.Errorf("a command of %d bytes is near the limit: %v", size, !near)
		}
	}
	if draft.nearQuota([]protocol.Operation{set(t, "others", "1")}) {
		t.Error("a write beside it is near the limit")
	}
}

// nearQuota relies on growthPerByte. The worst case is a long array of one-byte values.
func TestGrowthPerByteIsAnUpperBound(t *testing.T) {
	m := New(nil)
	session := opened(t, m, 1)
	list := protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"list"}, Value: tree.ArrayValue(make([]tree.Value, 100_000)...)}
	peak := grownBy(m, commandLog(2, applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{list})))
	if peak < growthPerByte/4 {
		t.Errorf("a list grows by %.1f for each byte of its command", peak)
	}
	for seed := range uint64(tier.Pick(10, 50)) {
		m := New(nil)
		for _, log := range planLogs(t, randomPlan(seed, 300), everything) {
			if growth := grownBy(m, log); !hasAutoRemoval(m.State().Changes) {
				peak = max(peak, growth)
			}
		}
	}
	if peak > growthPerByte/2 {
		t.Errorf("a command grows by up to %.1f for each of its bytes", peak)
	}
}

// grownBy applies an entry and returns the tree's growth per byte of the entry.
func grownBy(m *Machine, log *raft.Log) float64 {
	before, peak := protocol.Measures(UsageOf(m.State().Tree.Root())), 0.0
	m.Apply(log)
	for i, now := range protocol.Measures(UsageOf(m.State().Tree.Root())) {
		peak = max(peak, (float64(now)-float64(before[i]))/float64(len(log.Data)))
	}
	return peak
}

// After each of many random commands, no subtree may have grown beyond its quota.
func TestQuotasHoldForAnyWrites(t *testing.T) {
	rejected := map[string]int{}
	for seed := range uint64(tier.Pick(4, 20)) {
		m := raised(t, New(nil))
		before := m.State()
		for _, log := range planLogs(t, randomPlan(seed, 5000), bounded) {
			for _, answer := range m.Apply(log).(Applied).Answers {
				if over, ok := errors.AsType[*QuotaError](answer.Explain(protocol.Transaction{})); ok {
					rejected[over.What]++
				}
			}
			after := m.State()
			if after.Settings != before.Settings {
				before = after // lowering a quota below the current usage is not growth
			}
			for _, quota := range after.Quotas() {
				then, _ := before.Tree.Get(quota.Path)
				now, _ := after.Tree.Get(quota.Path)
				had, has := protocol.Measures(UsageOf(then)), protocol.Measures(UsageOf(now))
				for i, limit := range protocol.Measures(Usage(quota.Quota)) {
					if limit > 0 && has[i] > limit && has[i] > had[i] && !hasAutoRemoval(after.Changes) {
						t.Errorf("seed %d, entry %d: %v has %d %s, and had %d", seed, log.Index, quota.Path, has[i], protocol.QuotaFields[i], had[i])
					}
				}
			}
			before = after
		}
	}
	if len(rejected) < len(protocol.QuotaFields) {
		t.Errorf("refused are only %v", rejected)
	}
}

func TestQuotaBeyondMaxQuotasIsRejected(t *testing.T) {
	tier.Slow(t)
	m := raised(t, New(nil))
	session := opened(t, m, 2)
	quotas := make([]protocol.Operation, MaxQuotas)
	for i := range quotas {
		quotas[i] = protocol.Operation{Kind: protocol.OpQuota, Path: tree.Path{fmt.Sprint(i)}, Value: Quota{Items: 1}.Value()}
	}
	more := protocol.Operation{Kind: protocol.OpQuota, Value: Quota{Items: 1}.Value()}
	for i, answer := range applied(t, m, commandLog(3,
		applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, quotas),
		applyCommand(protocol.Header{Session: session, Sequence: 2, Floor: 1}, nil, []protocol.Operation{more}),
		applyCommand(protocol.Header{Session: session, Sequence: 3, Floor: 1}, nil, quotas[:1]),
	)) {
		if rejected := answer.Code == protocol.CodeTooLarge; rejected != (i == 1) {
			t.Errorf("command %d is answered with %+v", i+1, answer)
		}
	}
}

// hasAutoRemoval reports whether any item was removed automatically. The on-leave operations that follow
// may exceed a quota.
func hasAutoRemoval(changes []Change) bool {
	for _, change := range changes {
		if len(change.Effects().Expelled) > 0 {
			return true
		}
	}
	return false
}

package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// patternMachine is a machine with one session.
type patternMachine struct {
	*Machine
	t                 *testing.T
	session, sequence uint64
}

func newPatternMachine(t *testing.T, level protocol.Level) *patternMachine {
	m := &patternMachine{Machine: New(nil), t: t}
	applied(t, m.Machine, commandLog(1, protocol.EncodeRaise(level)))
	m.session = opened(t, m.Machine, 2)
	return m
}

func (m *patternMachine) write(operations ...protocol.Operation) error {
	m.sequence++
	command := applyCommand(protocol.Header{Session: m.session, Sequence: m.sequence, Floor: m.sequence}, nil, operations)
	return applied(m.t, m.Machine, commandLog(m.State().Index+1, command))[0].Explain(protocol.Transaction{Operations: operations})
}

// expect checks that the quota of the path over rejects a write, or that the write succeeds if over is empty.
func (m *patternMachine) expect(over string, operations ...protocol.Operation) {
	m.t.Helper()
	err := m.write(operations...)
	rejected, ok := errors.AsType[*QuotaError](err)
	if over == "" && err != nil || over != "" && (!ok || rejected.Path.String() != over) {
		m.t.Fatalf("%v %v: got %v, want the quota of %q exceeded", operations[0].Kind, operations[0].Path, err, over)
	}
}

func (m *patternMachine) matchBases() int {
	bases, _ := m.State().Settings.Get(atMatchBases)
	return bases.Len()
}

func TestMostSpecificQuotaApplies(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	limits := map[string]uint64{"*.*": 1, "*.b": 2, "t.*": 3, "t.big": 4, `t."*"`: 5, `"*".*`: 6}
	for text, limit := range limits {
		m.expect("", quotaOn(t, text, Quota{Children: limit}))
	}
	for path, pattern := range map[string]string{
		"x.y": "*.*", "x.b": "*.b", "t.b": "t.*", "t.big": "t.big", `t."*"`: `t."*"`, `"*".b`: `"*".*`, `x."*"`: "*.*",
	} {
		for range limits[pattern] {
			m.expect("", protocol.Operation{Kind: protocol.OpCreate, Path: parsePath(t, path), Value: tree.IntValue(1)})
		}
		m.expect(path, set(t, path+".more", "1"))
	}
	for _, quota := range m.State().Quotas() {
		if limits[quota.Pattern()] != quota.Children {
			t.Errorf("%s is listed with %+v", quota.Pattern(), quota.Quota)
		}
	}
	m.expect("", quotaOn(t, "t.*", Quota{}))
	m.expect("t.c", set(t, "t.c", `{"a":1,"b":2}`))
}

// The oracle checks every item of the tree that the write would leave.
func TestPatternsRejectExactlyTheWritesThatExceedThem(t *testing.T) {
	keys := []string{"a", "b", "*", "0", "1"}
	rejected := 0
	for seed := range uint64(tier.Pick(30, 1000)) {
		r, m := rand.New(rand.NewPCG(seed, 0)), newPatternMachine(t, protocol.KnownLevel)
		path := func() (p tree.Path) {
			for range 1 + r.IntN(3) {
				p = append(p, keys[r.IntN(len(keys))])
			}
			return p
		}
		var value func(depth int) tree.Value
		value = func(depth int) tree.Value {
			switch r.IntN(1 + 2*min(depth, 1)) {
			case 0:
				return tree.StringValue(strings.Repeat("x", r.IntN(20)))
			case 1:
				return tree.ArrayValue(value(depth-1), value(depth-1))
			}
			return tree.ObjectValue(map[string]tree.Value{path()[0]: value(depth - 1), path()[0]: value(depth - 1)})
		}
		for range 1 + r.IntN(4) {
			q := protocol.PathQuota{Path: path(), Items: r.Uint64N(9), Bytes: r.Uint64N(90), Children: r.Uint64N(4)}
			q.Wildcards = 1 + r.Uint64N(1<<len(q.Path)-1)
			for i := range q.Path {
				if q.IsWildcard(i) {
					q.Path[i] = "*"
				}
			}
			m.expect("", q.Operation())
		}
		m.expect("", protocol.PathQuota{Path: path(), Items: 1 << 30}.Operation())
		quotas := m.State().Quotas()
		rank := func(q protocol.PathQuota) string { return string(reversed(fmt.Appendf(nil, "%03b", q.Wildcards))) }
		slices.SortFunc(quotas, func(a, b protocol.PathQuota) int { return strings.Compare(rank(a), rank(b)) })
		var exceeds func(before *tree.Tree, item tree.Item, at tree.Path) bool
		exceeds = func(before *tree.Tree, item tree.Item, at tree.Path) bool {
			i := slices.IndexFunc(quotas, func(q protocol.PathQuota) bool {
				matches := len(q.Path) == len(at)
				for i := 0; matches && i < len(at); i++ {
					matches = q.IsWildcard(i) || q.Path[i] == at[i]
				}
				return matches
			})
			previous, _ := before.Get(at)
			over := i >= 0 && violatedQuota(quotas[i], UsageOf(item), UsageOf(previous)) != nil
			for key, child := range item.Children() {
				over = over || exceeds(before, child, at.Child(key))
			}
			return over
		}
		kinds := []protocol.OperationKind{protocol.OpSet, protocol.OpSet, protocol.OpPut, protocol.OpInsert, protocol.OpUpdate, protocol.OpReplace, protocol.OpCreate, protocol.OpAppend, protocol.OpAppend, protocol.OpUnion, protocol.OpRemoveAt, protocol.OpDelete}
		for step := range 100 {
			var operations []protocol.Operation
			for range 1 + r.IntN(2) {
				o := protocol.Operation{Kind: kinds[r.IntN(len(kinds))], Path: path(), Value: value(r.IntN(3))}
				switch o.Kind {
				case protocol.OpUnion:
					o.Value = tree.ArrayValue(o.Value)
				case protocol.OpRemoveAt:
					o.Value = tree.IntValue(0)
				}
				operations = append(operations, o)
			}
			before := m.State()
			unlimited := NewDraft(before.Tree)
			if unlimited.Apply(protocol.Transaction{Operations: operations}).Code != protocol.CodeOK {
				continue
			}
			want := exceeds(before.Tree, unlimited.Tree().Root(), nil)
			err := m.write(operations...)
			// A removal is never refused, even if it moves a large element to an index that has a quota.
			grows := slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind != protocol.OpRemoveAt && o.Kind != protocol.OpDelete })
			if errors.Is(err, protocol.ErrQuota) != (want && grows) || errors.Is(before.CheckQuotas(unlimited.Tree(), nil), protocol.ErrQuota) != want {
				t.Fatalf("seed %d, step %d: %+v under %+v: got %v, want a rejection: %t", seed, step, operations, quotas, err, want)
			}
			if want {
				rejected++
			}
		}
	}
	if rejected < 50 {
		t.Errorf("only %d writes are rejected", rejected)
	}
}

func reversed(text []byte) []byte {
	slices.Reverse(text)
	return text
}

func TestPatternChecksTheElementThatARemovalMoves(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	m.expect("", set(t, "list", "[[],[1,2,3],[]]"))
	m.expect("", quotaOn(t, "list.*", Quota{Children: 2}))
	shift := protocol.Operation{Kind: protocol.OpRemoveAt, Path: tree.Path{"list"}, Value: tree.IntValue(0)}
	m.expect("", shift)
	m.expect("list.0", set(t, "list.1", "[1,2,3,4]"), shift)
}

func TestPatternCostDoesNotDependOnOtherMatches(t *testing.T) {
	costs := func(tenants int) (costs []int64) {
		d := NewDraft(tree.New())
		for i := range tenants {
			d.Apply(protocol.Transaction{Operations: []protocol.Operation{set(t, fmt.Sprintf("tenants.t%d.a", i), "1")}})
		}
		d.Apply(protocol.Transaction{Operations: []protocol.Operation{quotaOn(t, "tenants.*", Quota{Items: 1})}})
		d.size = 100
		for _, o := range []protocol.Operation{set(t, "tenants.t0.a", "2"), set(t, "", `{"tenants":{"t0":{"b":1}}}`), {Kind: protocol.OpCreate, Path: tree.Path{"tenants"}}} {
			d.Apply(protocol.Transaction{Operations: []protocol.Operation{o}})
			costs = append(costs, d.cost.spent)
		}
		return costs
	}
	few, many := costs(1), costs(5000)
	if !slices.Equal(few, many) || few[1] == 0 {
		t.Errorf("the writes cost %v beside one tenant, and %v beside 5,000", few, many)
	}
}

func TestSearchForMatchesStopsAtMaxCost(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	long := tree.Path{"list", strings.Repeat("k", 1000)}
	m.expect("", protocol.PathQuota{Path: tree.Path{"list", "*", long[1]}, Wildcards: 2, Items: 1}.Operation())
	m.expect("", set(t, "list", "["+strings.Repeat("[],", 999)+"[]]"))
	var operations []protocol.Operation
	for range 100 {
		operations = append(operations, protocol.Operation{Kind: protocol.OpUnion, Path: long[:1], Value: tree.ArrayValue()}, set(t, "other", "1"))
	}
	before := m.State().Tree
	err := m.write(operations...)
	if !errors.Is(err, tree.ErrTooLarge) || m.State().Tree.Revision() != before.Revision() {
		t.Errorf("got %v at revision %d", err, m.State().Tree.Revision())
	}
	m.expect("", operations[:2]...)
}

func TestPatternCountsWhatAPutKeeps(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	m.expect("", quotaOn(t, "t.*", Quota{Items: 4}), set(t, "t.a", `{"name":1,"orders":{"x":1,"y":2}}`))
	put := protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"t", "a"}, Value: parseValue(t, `{"name":2}`), Keeps: protocol.KeepObjects}
	m.expect("", put)
	put.Value = parseValue(t, `{"name":2,"plan":3}`)
	m.expect("t.a", put)
}

func TestPatternBoundsOnLeaveOperations(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	m.expect("", quotaOn(t, "t.*", Quota{Items: 1}))
	for elements, stored := range map[int]bool{10: true, 1100: false} {
		target := tree.Path{"t", fmt.Sprint(elements)}
		leave := protocol.Operation{Kind: protocol.OpSet, Path: target, Value: tree.ArrayValue(make([]tree.Value, elements)...)}
		m.expect("", set(t, "x", "1"), protocol.Operation{Kind: protocol.OpOnLeave, Path: tree.Path{"x"}, Leave: []protocol.Operation{leave}})
		m.expect("", protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"x"}})
		_, exists := m.State().Tree.Get(target)
		if exists != stored {
			t.Errorf("%d elements are stored: %t", elements, exists)
		}
	}
}

// consume returns a write of a recipe that may use the room of a tenant's quota.
func consume(tenant string, key, elements int) []protocol.Operation {
	queue := tree.Path{"t", tenant, "q"}
	return []protocol.Operation{
		{Kind: protocol.OpSet, Path: queue.Child(fmt.Sprint("k", key)), Value: tree.ArrayValue(make([]tree.Value, elements)...)},
		protocol.Declare{Path: queue, Kind: "test", Class: protocol.ClassData, Need: protocol.NeedRoom}.Operation(),
	}
}

func TestNewMatchInheritsNoRoom(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	m.expect("", consume("a", 0, 9000)...)
	m.expect("", quotaOn(t, "t.*", Quota{Items: 1}))
	m.expect("", consume("a", 1, 700)...)
	// The path is never vacant, so the base of 9,000 items stays.
	m.expect("", protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"t", "a"}}, set(t, "t.a", "{}"))
	if m.matchBases() != 1 {
		t.Fatalf("%d bases", m.matchBases())
	}
	m.expect("", consume("a", 0, 700)...)
	m.expect("", consume("a", 1, 700)...)
	m.expect("t.a", consume("a", 2, 700)...)
}

func TestEachMatchHasItsOwnRoomUntilItIsRemoved(t *testing.T) {
	m := newPatternMachine(t, protocol.KnownLevel)
	m.expect("", quotaOn(t, "t.*", Quota{Items: 1}))
	for _, tenant := range []string{"a", "b"} {
		m.expect("", consume(tenant, 0, 700)...)
		m.expect("", consume(tenant, 1, 700)...)
		m.expect("t."+tenant, consume(tenant, 2, 700)...)
	}
	// The room starts again at the usage that an override has allowed.
	m.expect("", quotaOn(t, "t.a", Quota{Items: 9000}))
	m.expect("", consume("a", 2, 5000)...)
	m.expect("", quotaOn(t, "t.a", Quota{}))
	m.expect("", consume("a", 3, 700)...)
	m.expect("t.b", consume("b", 2, 700)...)

	for i := range 50 {
		m.expect("", consume(fmt.Sprint(i), 0, 1)...)
	}
	if m.matchBases() != 52 {
		t.Fatalf("%d bases", m.matchBases())
	}
	m.expect("", protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"t"}})
	for i := range 52 {
		m.expect("", set(t, "other", fmt.Sprint(i)))
	}
	if m.matchBases() != 0 {
		t.Errorf("%d bases outlast their items", m.matchBases())
	}
}

func TestPatternNeedsLevel10AndBackupVersion3(t *testing.T) {
	pattern := quotaOn(t, "t.*", Quota{Items: 1})
	old := newPatternMachine(t, protocol.QuotaPatternLevel-1)
	response := old.Apply(commandLog(3, applyCommand(protocol.Header{Session: old.session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{pattern}))).(Applied)
	if len(old.State().Quotas()) > 0 {
		t.Errorf("level 9 has applied a pattern: %+v", response)
	}

	m := newPatternMachine(t, protocol.QuotaPatternLevel)
	m.expect("", pattern, quotaOn(t, `t."*"`, Quota{Items: 2}))
	var file bytes.Buffer
	err := Backup{Tree: m.State().Tree, Lives: m.State().Lasting()}.Encode(&file)
	if err != nil {
		t.Fatal(err)
	}
	backup, err := DecodeBackup(&file)
	if err != nil || backup.version() != 3 || backup.Level() != protocol.QuotaPatternLevel || len(backup.Lives) != 2 {
		t.Errorf("%+v, %v", backup, err)
	}
	loaded := New(nil)
	err = loaded.Restore(nopCloser(persist(t, m.Machine)))
	if err != nil || loaded.State().QuotaAt(tree.Path{"t", "x"}).Items != 1 || loaded.State().Memory() != m.State().Memory() {
		t.Errorf("the snapshot has %+v, %v", loaded.State().Quotas(), err)
	}
}

// quotaOn returns the operation that sets the quota of a path or pattern.
func quotaOn(t *testing.T, text string, quota Quota) protocol.Operation {
	group, err := tree.Internals.ParseGroup(text)
	if err != nil {
		t.Fatal(err)
	}
	path, wildcards := group.Keys()
	return protocol.PathQuota{Path: path, Wildcards: wildcards, Quota: quota}.Operation()
}

package fsm

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// adversary generates the most expensive valid commands that it can. At scale 1 they reach the
// limits of a command; a larger scale divides all sizes.
type adversary struct {
	*rand.Rand
	t     *testing.T
	scale int
	// base is the prefix of all paths: short, deep, or deep with long keys.
	base tree.Path
}

func newAdversary(t *testing.T, seed uint64, scale int) *adversary {
	a := &adversary{Rand: rand.New(rand.NewPCG(seed, 25)), t: t, scale: scale}
	a.base = []tree.Path{{"b"}, slices.Repeat(tree.Path{"b"}, 56), slices.Repeat(tree.Path{strings.Repeat("b", 1024)}, 56)}[seed%3]
	return a
}

// count returns how many times something of the given encoded size fits into a command.
func (a *adversary) count(bytes, limit int) int {
	return max(1, min(limit, MaxCommandBytes*9/10/(bytes+len(tree.Internals.AppendPath(nil, a.base))*2+16))/a.scale)
}

// state fills a machine with data that makes operations expensive.
func (a *adversary) state(d *driver) {
	n := 100_000 / a.scale
	record := parseValue(a.t, `{"a":[1,{}],"b":"text"}`)
	d.must(write(protocol.OpSet, tree.ArrayValue(series(n, word)...), a.base.Child("words")...))
	d.must(write(protocol.OpSet, tree.ArrayValue(slices.Repeat([]tree.Value{record}, n/5)...), a.base.Child("records")...))
	d.must(write(protocol.OpSet, numbered(n), a.base.Child("owners")...), write(protocol.OpSet, tree.IntValue(0), a.base.Child("n")...))
	onLeave := []protocol.Operation{write(protocol.OpCreate, nulls(100_000/a.scale), "left")}
	var lifetimes []protocol.Operation
	for i := range min(4*a.count(0, 7500), 30_000/len(a.base)) {
		owner := a.base.Child("owners", strconv.Itoa(i))
		lifetimes = append(lifetimes, protocol.Operation{Kind: protocol.OpKeepWhile, Path: a.base.Child("words"), Keeper: owner})
		if i < 4 {
			d.must(protocol.Operation{Kind: protocol.OpOnLeave, Path: owner, Leave: onLeave})
		}
	}
	for part := range slices.Chunk(lifetimes, max(a.count(0, 512)/2, 8)) {
		d.must(part...)
	}
}

// value generates an array of about n items with the highest cost for their encoded size.
func (a *adversary) value(n int) tree.Value {
	unit := []string{`null`, `{}`, `[[[[]]]]`, `{"":{"":0}}`, `"a"`, `{"_":"$ref","path":"a.a.a"}`}[a.IntN(6)]
	element := parseValue(a.t, unit)
	if a.IntN(4) == 0 {
		return tree.ArrayValue(series(n/4+1, func(i int) tree.Value { return tree.IntValue(int64(i)) })...)
	}
	return tree.ArrayValue(slices.Repeat([]tree.Value{element}, n/len(tree.Internals.AppendValue(nil, element))+1)...)
}

// operations generates operations of one kind, which together fit into one command.
func (a *adversary) operations(kind protocol.OperationKind) []protocol.Operation {
	n := []int{1, 16, a.count(0, MaxOperations/2)}[a.IntN(3)]
	if kind == protocol.OpDeleteWhenEmpty {
		n = n/2 + 1 // each needs another operation that creates its object
	}
	value := a.value([]int{400_000, 900_000, 3_000_000}[a.IntN(3)] / a.scale / n)
	target := []string{"words", "records", "owners"}[a.IntN(3)]
	between := a.IntN(2) == 0
	var operations []protocol.Operation
	for i := range n {
		o := protocol.Operation{Kind: kind, Path: a.base.Child(target), Value: value}
		child := a.base.Child("owners", strconv.Itoa(i))
		switch kind {
		case protocol.OpInsert:
			o.Path = a.base.Child("new", strconv.Itoa(i))
		case protocol.OpSet, protocol.OpUpdate, protocol.OpReplace, protocol.OpPut, protocol.OpUnion, protocol.OpDifference:
			if between {
				o.Value = tree.ArrayValue(word(i))
			}
		case protocol.OpRemoveAt:
			o.Value = tree.IntValue(0)
		case protocol.OpRemove:
			if n > 1 {
				o.Path = child
			}
		case protocol.OpAdd, protocol.OpMin, protocol.OpMax:
			o.Path, o.Value = a.base.Child([]string{"n", target}[i/max(n-1, 1)]), tree.IntValue(1)
		case protocol.OpExpire, protocol.OpEphemeral:
			o.Path, o.Value = child, tree.IntValue(1)
		case protocol.OpDeleteWhenEmpty:
			o.Path = a.base.Child("new", strconv.Itoa(i), "a", "a", "a")
			operations = append(operations, write(protocol.OpSet, parseValue(a.t, `{}`), o.Path...))
		case protocol.OpKeepWhile:
			o.Path, o.Keeper = child, a.base.Child("records", strconv.Itoa(i))
		case protocol.OpOnLeave:
			o.Path, o.Leave = child, []protocol.Operation{write(protocol.OpSet, a.value(min(value.Len(), 200_000)), "left")}
		case protocol.OpQuota:
			o.Path, o.Value = a.base.Child(strconv.Itoa(i%MaxQuotas)), Quota{Items: uint64(1 + i)}.Value()
		case protocol.OpSettings:
			o.Path, o.Value = nil, Settings{Watches: 1 + i}.Value()
		case protocol.OpDeclare:
			o = protocol.Declare{Path: o.Path, Kind: "k" + strconv.Itoa(i%MaxKinds), Optional: true}.Operation()
		case protocol.OpCompactHistory:
			o.Path, o.Value = nil, tree.IntValue(1)
		}
		operations = append(operations, o)
		if between {
			operations = append(operations, write(protocol.OpAdd, tree.IntValue(1), a.base.Child("n")...))
		}
	}
	return operations
}

// conditions generates many conditions of one kind, which hold unless they are too large.
func (a *adversary) conditions(kind protocol.ConditionKind, state *tree.Tree) []protocol.Condition {
	c := protocol.Condition{Kind: kind, Path: a.base.Child([]string{"words", "records"}[a.IntN(2)]), Revision: state.Revision()}
	item, _ := state.Get(c.Path)
	switch kind {
	case protocol.CondMissing:
		c.Path = c.Path.Child("absent")
	case protocol.CondHeld:
		c.Revision = item.Created()
	case protocol.CondFieldsUnmodified:
		c.Fields = []string{"absent"}
		c.Path, c.Revision = a.base, state.Revision()
	case protocol.CondSearched:
		c.Revision, c.Searched = 0, searchedFor(a.t, -1) // every entry is newer
	case protocol.CondEquals:
		c.Value = item.Value()
	case protocol.CondResult:
		operands := strings.Repeat("1,", []int{0, 100, 400_000 / a.scale}[a.IntN(3)])
		shape := []string{`"$value"`, `{"_":"$count"}`, `{"_":1,"order":["b"]}`, `{"_":"$key","limit":1,"where":{"":{"in":[` + operands + `0]}}}`}[a.IntN(4)]
		query, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$at","path":%q,"query":%s}`, c.Path, shape))
		if err != nil {
			a.t.Fatal(err)
		}
		c = protocol.Condition{Kind: kind, Query: query, Sum: protocol.SumResult(query.Eval(state))}
	}
	return slices.Repeat([]protocol.Condition{c}, a.count(len(protocol.AppendBody(nil, protocol.Transaction{Conditions: []protocol.Condition{c}}))-len(protocol.AppendBody(nil, protocol.Transaction{})), []int{8, MaxOperations}[a.IntN(2)]))
}

// measure applies a transaction to a copy of the machine's state, and checks that the
// meter stayed within its budgets and accounted for the memory that was allocated.
func measure(t *testing.T, d *driver, name string, transaction protocol.Transaction) {
	state := d.State()
	b := &batch{known: protocol.KnownLevel, state: state, draft: state.draft(), sessions: d.sessions}
	b.draft.keepJournal(defaultJournalLimit)
	command := d.encode(transaction)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	answer := b.command(command, d.index)
	b.draft.Tree()
	b.draft.lifetimes.edit.Tree()
	runtime.ReadMemStats(&after)
	cost, allocated := b.draft.cost, int(after.TotalAlloc-before.TotalAlloc)
	report := fmt.Sprintf("%s: code %d, %d bytes, cost %d, cleanup %d, %d bytes allocated", name, answer.Code, len(command), cost.spent, cost.cleanup, allocated)
	t.Log(report)
	switch {
	case answer.Code == protocol.CodeInvalid:
		t.Errorf("%s: the command is invalid", report)
	case answer.Code == protocol.CodeOK && cost.spent > MaxCost+MaxCost/16, cost.cleanup > MaxCost+2*maxCleanup:
		t.Errorf("%s: over budget", report)
	case int64(allocated) > 4*min(cost.spent+cost.finished+cost.cleanup, MaxCost)+1<<20:
		t.Errorf("%s: work was not charged", report)
	}
}

func TestExpensiveCommandsStayWithinTheBudget(t *testing.T) {
	for seed := range uint64(tier.Pick(1, 3)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			a, d := newAdversary(t, seed, tier.Pick(256, 1)), newDriver(t, protocol.KnownLevel)
			a.state(d)
			for kind := protocol.OpSet; kind.Known(); kind++ {
				measure(t, d, kind.String(), protocol.Transaction{Operations: a.operations(kind)})
			}
			for kind := protocol.CondExists; kind.Known(); kind++ {
				measure(t, d, kind.String(), protocol.Transaction{Conditions: a.conditions(kind, d.State().Tree)})
			}
			d.must(write(protocol.OpRemove, tree.Value{}, a.base...))
			if peak := d.drain(); peak > 2*MaxCost || d.item("left").Len() == 0 {
				t.Errorf("a tick allocated %d bytes; %d on-leave operations ran", peak, d.item("left").Len())
			}
		})
	}
}

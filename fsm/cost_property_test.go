package fsm

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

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
	return max(1, min(limit, MaxCommandBytes*9/10/(bytes+len(tree.AppendPath(nil, a.base))*2+16))/a.scale)
}

// state fills a machine with data that makes operations expensive.
func (a *adversary) state(d *driver) {
	n := 100_000 / a.scale
	record := parseValue(a.t, `{"a":[1,{}],"b":"text"}`)
	d.must(write(OpSet, tree.ArrayValue(series(n, word)...), a.base.Child("words")...))
	d.must(write(OpSet, tree.ArrayValue(slices.Repeat([]tree.Value{record}, n/5)...), a.base.Child("records")...))
	d.must(write(OpSet, numbered(n), a.base.Child("owners")...), write(OpSet, tree.IntValue(0), a.base.Child("n")...))
	onLeave := []Operation{write(OpCreate, nulls(100_000/a.scale), "left")}
	var lifetimes []Operation
	for i := range min(4*a.count(0, 7500), 30_000/len(a.base)) {
		owner := a.base.Child("owners", strconv.Itoa(i))
		lifetimes = append(lifetimes, Operation{Kind: OpKeepWhile, Path: a.base.Child("words"), Keeper: owner})
		if i < 4 {
			d.must(Operation{Kind: OpOnLeave, Path: owner, Leave: onLeave})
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
	return tree.ArrayValue(slices.Repeat([]tree.Value{element}, n/len(tree.AppendValue(nil, element))+1)...)
}

// operations generates operations of one kind, which together fit into one command.
func (a *adversary) operations(kind OperationKind) []Operation {
	n := []int{1, 16, a.count(0, MaxOperations/2)}[a.IntN(3)]
	if kind == OpDeleteWhenEmpty {
		n = n/2 + 1 // each needs another operation that creates its object
	}
	value := a.value([]int{400_000, 900_000, 3_000_000}[a.IntN(3)] / a.scale / n)
	target := []string{"words", "records", "owners"}[a.IntN(3)]
	between := a.IntN(2) == 0
	var operations []Operation
	for i := range n {
		o := Operation{Kind: kind, Path: a.base.Child(target), Value: value}
		child := a.base.Child("owners", strconv.Itoa(i))
		switch kind {
		case OpInsert:
			o.Path = a.base.Child("new", strconv.Itoa(i))
		case OpSet, OpUpdate, OpReplace, OpPut, OpUnion, OpDifference:
			if between {
				o.Value = tree.ArrayValue(word(i))
			}
		case OpRemoveAt:
			o.Value = tree.IntValue(0)
		case OpRemove:
			if n > 1 {
				o.Path = child
			}
		case OpAdd, OpMin, OpMax:
			o.Path, o.Value = a.base.Child([]string{"n", target}[i/max(n-1, 1)]), tree.IntValue(1)
		case OpExpire, OpEphemeral:
			o.Path, o.Value = child, tree.IntValue(1)
		case OpDeleteWhenEmpty:
			o.Path = a.base.Child("new", strconv.Itoa(i), "a", "a", "a")
			operations = append(operations, write(OpSet, parseValue(a.t, `{}`), o.Path...))
		case OpKeepWhile:
			o.Path, o.Keeper = child, a.base.Child("records", strconv.Itoa(i))
		case OpOnLeave:
			o.Path, o.Leave = child, []Operation{write(OpSet, a.value(min(value.Len(), 200_000)), "left")}
		case OpQuota:
			o.Path, o.Value = a.base.Child(strconv.Itoa(i%MaxQuotas)), Quota{Items: uint64(1 + i)}.Value()
		case OpSettings:
			o.Path, o.Value = nil, Settings{Watches: 1 + i}.Value()
		case OpDeclare:
			o = Declare{Path: o.Path, Kind: "k" + strconv.Itoa(i%MaxKinds), Optional: true}.Operation()
		case OpCompactHistory:
			o.Path, o.Value = nil, tree.IntValue(1)
		}
		if operations = append(operations, o); between {
			operations = append(operations, write(OpAdd, tree.IntValue(1), a.base.Child("n")...))
		}
	}
	return operations
}

// conditions generates many conditions of one kind, which hold unless they are too large.
func (a *adversary) conditions(kind ConditionKind, state *tree.Tree) []Condition {
	c := Condition{Kind: kind, Path: a.base.Child([]string{"words", "records"}[a.IntN(2)]), Revision: state.Revision()}
	item, _ := state.Get(c.Path)
	switch kind {
	case CondMissing:
		c.Path = c.Path.Child("absent")
	case CondHeld:
		c.Revision = item.Created()
	case CondFieldsUnmodified:
		c.Fields = []string{"absent"}
		c.Path, c.Revision = a.base, state.Revision()
	case CondSearched:
		c.Revision, c.Searched = 0, searchedFor(a.t, -1) // every entry is newer
	case CondEquals:
		c.Value = item.Value()
	case CondResult:
		operands := strings.Repeat("1,", []int{0, 100, 400_000 / a.scale}[a.IntN(3)])
		shape := []string{`"$value"`, `{"_":"$count"}`, `{"_":1,"order":["b"]}`, `{"_":"$key","limit":1,"where":{"":{"in":[` + operands + `0]}}}`}[a.IntN(4)]
		query, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$at","path":%q,"query":%s}`, c.Path, shape))
		if err != nil {
			a.t.Fatal(err)
		}
		c = Condition{Kind: kind, Query: query, Sum: SumResult(query.Eval(state))}
	}
	return slices.Repeat([]Condition{c}, a.count(len(appendCondition(nil, c)), []int{8, MaxOperations}[a.IntN(2)]))
}

// measure applies a transaction to a copy of the machine's state, and checks that the
// meter stayed within its budgets and accounted for the memory that was allocated.
func measure(t *testing.T, d *driver, name string, transaction Transaction) {
	state := d.State()
	b := &batch{known: KnownLevel, state: state, draft: state.draft(), sessions: d.sessions}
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
	case answer.Code == CodeInvalid:
		t.Errorf("%s: the command is invalid", report)
	case answer.Code == CodeOK && cost.spent > MaxCost+MaxCost/16, cost.cleanup > MaxCost+2*maxCleanup:
		t.Errorf("%s: over budget", report)
	case int64(allocated) > 4*min(cost.spent+cost.finished+cost.cleanup, MaxCost)+1<<20:
		t.Errorf("%s: work was not charged", report)
	}
}

func TestExpensiveCommandsStayWithinTheBudget(t *testing.T) {
	for seed := range uint64(tier.Pick(1, 3)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			a, d := newAdversary(t, seed, tier.Pick(256, 1)), newDriver(t, KnownLevel)
			a.state(d)
			for kind := OpSet; kind.known(); kind++ {
				measure(t, d, kind.String(), Transaction{Operations: a.operations(kind)})
			}
			for kind := CondExists; kind.known(); kind++ {
				measure(t, d, kind.String(), Transaction{Conditions: a.conditions(kind, d.State().Tree)})
			}
			d.must(write(OpRemove, tree.Value{}, a.base...))
			if peak := d.drain(); peak > 2*MaxCost || d.item("left").Len() == 0 {
				t.Errorf("a tick allocated %d bytes; %d on-leave operations ran", peak, d.item("left").Len())
			}
		})
	}
}

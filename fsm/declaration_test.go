package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func declare(kind string, need protocol.Need, path ...string) protocol.Operation {
	return protocol.Declare{Path: path, Kind: kind, Class: protocol.ClassLive, Need: need}.Operation()
}

func compareDeclarations(a, b Declaration) int {
	if order := tree.CompareKeys(a.Kind, b.Kind); order != 0 {
		return order
	}
	return slices.CompareFunc(a.Path, b.Path, tree.CompareKeys)
}

func randomShortPath(random *rand.Rand, least int) (path tree.Path) {
	for range least + random.IntN(4-least) {
		path = append(path, []string{"a", "b", "0", "10"}[random.IntN(4)])
	}
	return path
}

func randomNest(random *rand.Rand, depth int) tree.Value {
	switch members := map[string]tree.Value{}; {
	case depth == 0 || random.IntN(4) == 0:
		return tree.IntValue(1)
	case random.IntN(6) == 0:
		return tree.ArrayValue(randomNest(random, depth-1), randomNest(random, depth-1))
	default:
		for range random.IntN(4) {
			members[randomShortPath(random, 1)[0]] = randomNest(random, depth-1)
		}
		return tree.ObjectValue(members)
	}
}

// The model is a map from which a declaration is deleted when its item is gone or, from NestingLevel on, its last entry.
func TestDeclarationsLastAsLongAsTheirItems(t *testing.T) {
	for seed := range uint64(tier.Pick(10, 300)) {
		random, d, model := rand.New(rand.NewPCG(seed, 53)), newDriver(t, protocol.DeclareLevel+protocol.Level(seed%2)), map[string]Declaration{}
		step := func(operations ...protocol.Operation) protocol.Code {
			d.index++
			return applied(t, d.Machine, commandLog(d.index, d.encode(protocol.Transaction{Operations: operations})))[0].Code
		}
		nests := d.State().Level >= protocol.NestingLevel
		for range 300 {
			path, kind := randomShortPath(random, 1), []string{"x", "y", "7"}[random.IntN(3)]
			switch choice := random.IntN(10); {
			case choice < 5:
				_, existed := d.State().Tree.Get(path)
				overlaps := slices.ContainsFunc(slices.Collect(maps.Values(model)), func(other Declaration) bool {
					return path.Equal(other.Path) || !nests && (path.HasPrefix(other.Path) || other.Path.HasPrefix(path))
				})
				entry := path.Child("e" + strconv.FormatUint(d.index, 10))
				code := step(append(leasedInsert(tree.IntValue(1), entry...), declare(kind, protocol.NeedNone, path...), protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: path})...)
				if allowed := model[path.String()].Kind == kind || (!existed || nests) && !overlaps; code == protocol.CodeOK && !allowed {
					t.Fatalf("seed %d: %v was declared as %s among %v", seed, path, kind, model)
				} else if code == protocol.CodeOK {
					model[path.String()] = Declaration{Path: path, Kind: kind, Class: protocol.ClassLive}
				}
			case choice == 5:
				d.send(protocol.EncodeTick(400))
			case choice == 6:
				step(protocol.Operation{Kind: protocol.OpRemoveAt, Path: path, Value: tree.IntValue(0)})
			default:
				kinds := []protocol.OperationKind{protocol.OpSet, protocol.OpSet, protocol.OpUpdate, protocol.OpReplace, protocol.OpPut, protocol.OpDelete}
				step(protocol.Operation{Kind: kinds[random.IntN(len(kinds))], Path: path, Value: randomNest(random, 3)})
			}
			maps.DeleteFunc(model, func(_ string, declared Declaration) bool {
				isEntry := func(at tree.Path) bool { return len(at) == len(declared.Path)+1 }
				return !d.item(declared.Path...).Exists() || nests && !slices.ContainsFunc(d.State().Temporary(declared.Path), isEntry)
			})
			filter := DeclarationFilter{Kind: []string{"", "", "x"}[random.IntN(3)], Prefix: randomShortPath(random, 0)}
			if random.IntN(2) == 0 {
				filter.After = Declaration{Path: randomShortPath(random, 1), Kind: kind}
			}
			for _, filter := range []DeclarationFilter{{}, filter} {
				want := slices.DeleteFunc(slices.SortedFunc(maps.Values(model), compareDeclarations), func(d Declaration) bool {
					return filter.Kind != "" && d.Kind != filter.Kind || !d.Path.HasPrefix(filter.Prefix) || filter.After.Kind != "" && compareDeclarations(d, filter.After) <= 0
				})
				if got := slices.Collect(d.State().Declarations(filter)); fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("seed %d: %+v selects %v, want %v", seed, filter, got, want)
				}
			}
		}
		for _, key := range []string{"a", "b", "0", "10"} {
			step(protocol.Operation{Kind: protocol.OpDelete, Path: tree.Path{key}})
		}
		if index := d.State().declarations(); index.Len() > 0 {
			t.Fatalf("seed %d: the index has %v left", seed, index.Value())
		}
	}
}

func TestSharesOfAQuotasRoom(t *testing.T) {
	const room = 2048
	fill := func(d *driver, write func(key string) []protocol.Operation) (n int) {
		for ; ; n++ {
			d.index++
			if applied(t, d.Machine, commandLog(d.index, d.encode(protocol.Transaction{Operations: write(token(int(d.index)))})))[0].Code != protocol.CodeOK {
				return n
			}
		}
	}
	permanent := func(need protocol.Need) func(string) []protocol.Operation {
		return func(key string) []protocol.Operation {
			return []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"app", "q", key}}, declare("queue", need, "app", "q")}
		}
	}
	entry := func(key string) []protocol.Operation {
		return append(leasedInsert(tree.IntValue(1), "app", "l", key), declare("lock", protocol.NeedRoom, "app", "l"))
	}
	full := func() *driver {
		d := newDriver(t, protocol.DeclareLevel)
		d.must(slices.Concat(permanent(protocol.NeedNone)("x"), entry("x"), []protocol.Operation{{Kind: protocol.OpQuota, Path: tree.Path{"app"}, Value: Quota{Items: 4}.Value()}})...)
		return d
	}
	d := full()
	unmarked := func(key string) []protocol.Operation { return entry(key)[:2] }
	elsewhere := func(key string) []protocol.Operation {
		return append(unmarked(key), protocol.Declare{Path: tree.Path{"app", "q"}, Kind: "lock", Need: protocol.NeedRoom, Optional: true}.Operation())
	}
	got := []int{fill(d, unmarked), fill(d, elsewhere), fill(d, permanent(protocol.NeedNone)), fill(d, permanent(protocol.NeedSpare)), fill(d, permanent(protocol.NeedRoom)), fill(d, entry), fill(full(), entry)}
	if want := []int{0, 0, 0, room / 4, room / 2, room / 4, room/2 - 1}; !slices.Equal(got, want) {
		t.Errorf("the writes got %v items, want %v", got, want)
	}
}

func TestSpareWriteIsRefusedBeyondItsShareEvenIfItFreesAsMuch(t *testing.T) {
	d, queue := newDriver(t, protocol.DeclareLevel), tree.Path{"q"}
	d.must(protocol.Operation{Kind: protocol.OpSet, Path: queue.Child("task")}, declare("queue", protocol.NeedNone, "q"), protocol.Operation{Kind: protocol.OpQuota, Path: queue, Value: Quota{Items: 1}.Value()})
	for _, c := range []struct {
		claims int
		want   protocol.Code
	}{{100, protocol.CodeOK}, {600, protocol.CodeQuota}} {
		d.must(protocol.Operation{Kind: protocol.OpPut, Path: queue.Child("claims"), Value: tree.ArrayValue(make([]tree.Value, c.claims)...)}, declare("queue", protocol.NeedRoom, "q"))
		reason := protocol.Operation{Kind: protocol.OpSet, Path: queue.Child(strconv.Itoa(c.claims))}
		if answer, _ := d.try(protocol.Operation{Kind: protocol.OpRemove, Path: queue.Child("claims", "0")}, reason, declare("queue", protocol.NeedSpare, "q")); answer.Code != c.want {
			t.Errorf("with %d claims: %+v", c.claims, answer)
		}
	}
}

func TestKindsAreLimited(t *testing.T) {
	d := newDriver(t, protocol.DeclareLevel)
	for i := range MaxKinds + 1 {
		name := strconv.Itoa(i)
		if answer, _ := d.try(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{name}}, declare(name, protocol.NeedNone, name)); (answer.Code == protocol.CodeTooLarge) != (i == MaxKinds) {
			t.Fatalf("kind %d: %+v", i, answer)
		}
	}
	for _, o := range []protocol.Operation{
		declare("", protocol.NeedNone, "a"), declare("a b", protocol.NeedNone, "a"), declare(strings.Repeat("k", MaxKindBytes+1), protocol.NeedNone, "a"), declare("k", protocol.NeedRoom+1, "a"),
		declare("k", protocol.NeedNone), declare("k", protocol.NeedNone, slices.Repeat([]string{"a"}, MaxDeclaredDepth+1)...), {Kind: protocol.OpDeclare, Path: tree.Path{"a"}},
		{Kind: protocol.OpOnLeave, Path: tree.Path{"a"}, Leave: []protocol.Operation{declare("k", protocol.NeedNone, "a")}},
	} {
		if o.Validate() == nil {
			t.Errorf("%+v is valid", o)
		}
	}
}

// A member of the previous release rejects such a backup, so every other member must do the same.
func TestBackupWithDeclarationsNeedsTheirLevel(t *testing.T) {
	source := newDriver(t, protocol.DeclareLevel)
	source.must(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"a"}}, declare("k", protocol.NeedNone, "a"))
	var encoded bytes.Buffer
	if err := (Backup{Tree: source.State().Tree, Lives: source.State().Lasting()}).Encode(&encoded); err != nil {
		t.Fatal(err)
	}
	for level, want := range map[protocol.Level]protocol.Code{protocol.DeclareLevel - 1: protocol.CodeInvalid, protocol.DeclareLevel: protocol.CodeOK} {
		d := newDriver(t, level)
		part, _ := protocol.EncodePart(protocol.Part{Restore: 1, Bytes: encoded.Bytes()})
		restore, _ := protocol.EncodeRestoreAt(protocol.Parts{Restore: 1, Count: 1}, protocol.RestorePoint{}, nil)
		d.send(protocol.AppendCommand(nil, protocol.KindStage, protocol.Header{Session: d.session, Sequence: 1, Floor: 1}, part))
		answer, _ := d.send(protocol.AppendCommand(nil, protocol.KindRestoreAt, protocol.Header{Session: d.session, Sequence: 2, Floor: 2}, restore))
		if _, declared := d.State().Declared(tree.Path{"a"}); answer.Code != want || declared != (want == protocol.CodeOK) {
			t.Errorf("level %d: %+v; declared: %t", level, answer, declared)
		}
	}
}

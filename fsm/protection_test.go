package fsm

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

// writeText returns an operation with a path and a value in text form.
func writeText(t testing.TB, kind OperationKind, path, json string) Operation {
	t.Helper()
	return Operation{Kind: kind, Path: parsePath(t, path), Value: parseValue(t, json)}
}

// protectionCase is a write that succeeds below ProtectLevel, and has the outcome want from that level on.
type protectionCase struct {
	write []Operation
	want  Code
}

// checkProtectionCases applies setup below ProtectLevel, and then each write with and without a raise.
func checkProtectionCases(t *testing.T, setup []Operation, cases map[string]protectionCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[Level]Code{ProtectLevel - 1: CodeOK, ProtectLevel: c.want} {
				d := newDriver(t, ProtectLevel-1)
				d.must(setup...)
				d.step(EncodeRaise(level))
				before := observable(d.State())
				answer, _ := d.try(c.write...)
				err := answer.Explain(Transaction{Operations: c.write})
				if answer.Code != want {
					t.Errorf("level %d: got %v, want %v", level, err, want.Err())
				}
				if err != nil && (!errors.Is(err, ErrWrongKind) || !slices.Equal(before, observable(d.State()))) {
					t.Errorf("level %d: %v has changed the state, or is not an ErrWrongKind", level, err)
				}
			}
		})
	}
}

func TestPutDoesNotReplaceALeafAboveItsPath(t *testing.T) {
	one := func(kind OperationKind, path string) []Operation { return []Operation{writeText(t, kind, path, `1`)} }
	checkProtectionCases(t, []Operation{set(t, "files", `{"notes":"text","none":null,"link":{"_":"$ref","path":"x"}}`)}, map[string]protectionCase{
		"below a leaf":     {one(OpPut, "files.notes.bak"), CodeWrongKind},
		"far below a leaf": {one(OpPut, "files.notes.a.b"), CodeWrongKind},
		"below a link":     {one(OpPut, "files.link.a"), CodeWrongKind},
		"below a new leaf": {slices.Concat(one(OpPut, "new"), one(OpPut, "new.a")), CodeWrongKind},
		"below null":       {one(OpPut, "files.none.bak"), CodeOK},
		"of the leaf":      {one(OpPut, "files.notes"), CodeOK},
		"set":              {one(OpSet, "files.notes.bak"), CodeOK},
	})
}

func TestValueDoesNotOverwriteALiveRecipe(t *testing.T) {
	one := func(kind OperationKind, path, json string) []Operation {
		return []Operation{writeText(t, kind, path, json)}
	}
	declare := func(path, kind string, class Class) Operation {
		return Declare{Declaration: Declaration{parsePath(t, path), kind, class}}.Operation()
	}
	setup := []Operation{
		declare("orders.x.lock", "lock", ClassLive), declare("0.lock", "lock", ClassLive), declare("p.parts", "partitions", ClassLive),
		declare("jobs.q", "queue", ClassProgress),
		set(t, "orders", `{"x":{"n":1,"lock":{"a":true,"b":true}},"y":{"draft":1}}`), set(t, "0.lock.a", `true`),
		set(t, "p.parts.owners.1", `"w"`), set(t, "jobs.q.taken.a", `true`),
		{Kind: OpKeepWhile, Path: parsePath(t, "p.parts.owners.1"), Keeper: parsePath(t, "orders.y")},
	}
	for _, path := range []string{"orders.x.lock.a", "orders.x.lock.b", "orders.y.draft", "0.lock.a", "jobs.q.taken.a"} {
		setup = append(setup, writeText(t, OpExpire, path, `60000`))
	}
	checkProtectionCases(t, setup, map[string]protectionCase{
		"put of the record":      {one(OpPut, "orders.x", `{"n":2}`), CodeRecipeInUse},
		"put of the collection":  {one(OpPut, "orders", `{}`), CodeRecipeInUse},
		"put at the lock":        {one(OpPut, "orders.x.lock", `{"n":2}`), CodeRecipeInUse},
		"put without a waiter":   {one(OpPut, "orders.x", `{"lock":{"a":true}}`), CodeRecipeInUse},
		"replace":                {one(OpReplace, "orders.x", `{"n":2}`), CodeRecipeInUse},
		"set of a leaf":          {one(OpSet, "orders.x", `1`), CodeRecipeInUse},
		"set of an array":        {one(OpSet, "orders", `{"x":[1]}`), CodeRecipeInUse},
		"update with a nil map":  {one(OpUpdate, "orders.x", `{"lock":null}`), CodeRecipeInUse},
		"array at the root":      {one(OpSet, "", `[1]`), CodeRecipeInUse},
		"owned entry":            {one(OpSet, "p", `{"parts":{"owners":null}}`), CodeRecipeInUse},
		"merged array at root":   {one(OpSet, "", `[{"n":1}]`), CodeOK},
		"put with the entries":   {one(OpPut, "orders.x", `{"n":2,"lock":{"a":true,"b":true}}`), CodeOK},
		"merge":                  {one(OpSet, "orders", `{"x":{"n":2,"lock":{}}}`), CodeOK},
		"put of a field":         {one(OpPut, "orders.x.n", `2`), CodeOK},
		"put of an entry":        {one(OpPut, "orders.x.lock.a", `2`), CodeOK},
		"put over a TTL":         {one(OpPut, "orders.y", `{}`), CodeOK},
		"put over another class": {one(OpPut, "jobs", `{}`), CodeOK},
		"delete":                 {[]Operation{deletion("orders", "x")}, CodeOK},
		"put after the release": {
			append([]Operation{deletion("orders", "x", "lock", "a"), deletion("orders", "x", "lock", "b")}, one(OpPut, "orders.x", `{}`)...), CodeOK,
		},
	})
}

func TestEntryOfALiveRecipeCannotBecomePermanent(t *testing.T) {
	one := func(path string) []Operation { return []Operation{{Kind: OpPersist, Path: parsePath(t, path)}} }
	setup := []Operation{
		Declare{Declaration: Declaration{tree.Path{"lock"}, "lock", ClassLive}}.Operation(),
		Declare{Declaration: Declaration{tree.Path{"queue"}, "queue", ClassProgress}}.Operation(),
		set(t, "lock", `{"leased":true,"ephemeral":true,"data":{"draft":1}}`), set(t, "queue.a", `1`), set(t, "draft", `1`),
		writeText(t, OpEphemeral, "lock.ephemeral", `60000`),
	}
	for _, path := range []string{"lock.leased", "lock.data.draft", "queue.a", "draft"} {
		setup = append(setup, writeText(t, OpExpire, path, `60000`))
	}
	checkProtectionCases(t, setup, map[string]protectionCase{
		"leased entry":     {one("lock.leased"), CodeRecipeInUse},
		"ephemeral entry":  {one("lock.ephemeral"), CodeRecipeInUse},
		"written entry":    {append([]Operation{set(t, "lock.leased", `2`)}, one("")...), CodeRecipeInUse},
		"the recipe":       {one("lock"), CodeOK},
		"data":             {one("lock.data"), CodeOK},
		"data with a TTL":  {one("lock.data.draft"), CodeOK},
		"another class":    {one("queue.a"), CodeOK},
		"outside a recipe": {one("draft"), CodeOK},
		"a new item":       {append([]Operation{deletion("lock", "leased"), set(t, "lock.leased", `2`)}, one("")...), CodeOK},
	})
}

func TestOperationSparesItemsWithLifetimes(t *testing.T) {
	keepWhile := func(path, owner string) Operation {
		return Operation{Kind: OpKeepWhile, Path: parsePath(t, path), Keeper: parsePath(t, owner)}
	}
	for _, c := range []struct {
		write                Operation
		temporary, lifetimes Code
	}{
		{deletion("leased"), CodeConflict, CodeConflict},
		{deletion("claim"), CodeConflict, CodeConflict},
		{deletion("dependent"), CodeOK, CodeConflict},
		{deletion("owner"), CodeOK, CodeConflict},
		{deletion("plain"), CodeOK, CodeOK},
		{deletion("missing"), CodeOK, CodeOK},
		{writeText(t, OpPut, "leased", `{"b":1}`), CodeConflict, CodeConflict},
		{writeText(t, OpPut, "leased", `{"a":2}`), CodeOK, CodeOK},
		{writeText(t, OpPut, "leased.a", `[]`), CodeOK, CodeOK},
	} {
		for spare, want := range map[Spare]Code{SpareTemporary: c.temporary, SpareLifetimes: c.lifetimes} {
			d := newDriver(t, ProtectLevel)
			d.must(set(t, "", `{"leased":{"a":1},"claim":1,"dependent":1,"owner":1,"plain":1,"first":1}`),
				writeText(t, OpExpire, "leased.a", `60000`), keepWhile("claim", "leased.a"), keepWhile("dependent", "owner"))
			before := observable(d.State())
			c.write.Spares = spare
			answer, _ := d.try(deletion("first"), c.write)
			if answer.Code != want || want != CodeOK && !slices.Equal(before, observable(d.State())) {
				t.Errorf("%v that spares class %d: got %v, want %v and no partial write", c.write, spare, answer.Code.Err(), want.Err())
			}
		}
	}
}

func TestRevertCommandRemovesNoTemporaryItem(t *testing.T) {
	for level, want := range map[Level]Code{ProtectLevel - 1: CodeOK, ProtectLevel: CodeConflict} {
		r, path := newReverter(t, level), tree.Path{"a"}
		r.write(set(t, "a", `{"leased":1,"plain":1}`), writeText(t, OpExpire, "a.leased", `60000`))
		revert := func(key string) Code {
			return r.send(KindRevert)(EncodeRevert(Revert{Path: path, Parts: r.stage(revertContent(path, deletion("a", key)))}, nil)).Code
		}
		plain, leased := revert("plain"), revert("leased")
		if plain != CodeOK || leased != want {
			t.Errorf("level %d: got %v for the plain item and %v for the leased one", level, plain.Err(), leased.Err())
		}
	}
}

// elementLifetimes creates items in an array with each kind of lifetime.
func elementLifetimes(t *testing.T) []Operation {
	return []Operation{
		set(t, "list", `[{"a":1},"ttl","owned","owner","leave",{"a":1},"ephemeral"]`), set(t, "other", `{"0":1,"1":1}`),
		writeText(t, OpExpire, "list.1", `60000`),
		{Kind: OpKeepWhile, Path: tree.Path{"list", "2"}, Keeper: tree.Path{"list", "3"}},
		onLeave(tree.Path{"list", "4"}, set(t, "left", `1`)),
	}
}

func TestItemsInArraysGetNoNewLifetimes(t *testing.T) {
	expire := func(path string) Operation { return writeText(t, OpExpire, path, `1000`) }
	ephemeral := func(path string) Operation { return writeText(t, OpEphemeral, path, `1000`) }
	mark := func(path string) Operation { return Operation{Kind: OpDeleteWhenEmpty, Path: parsePath(t, path)} }
	keep := func(path, owner string) Operation {
		return Operation{Kind: OpKeepWhile, Path: parsePath(t, path), Keeper: parsePath(t, owner)}
	}
	checkProtectionCases(t, append(elementLifetimes(t), mark("list.5"), ephemeral("list.6")), map[string]protectionCase{
		"TTL":                  {[]Operation{expire("list.0")}, CodeInArray},
		"TTL of a field":       {[]Operation{expire("list.0.a")}, CodeInArray},
		"TTL with the write":   {[]Operation{set(t, "list.7", `1`), expire("")}, CodeInArray},
		"TTL beside a gap":     {[]Operation{deletion("list", "1"), expire("list.0")}, CodeInArray},
		"TTL of a new item":    {[]Operation{deletion("list", "1"), set(t, "list.1", `1`), expire("")}, CodeInArray},
		"TTL beside an owner":  {[]Operation{expire("list.2")}, CodeInArray},
		"ephemeral":            {[]Operation{ephemeral("list.2")}, CodeInArray},
		"dependent":            {[]Operation{keep("list.0", "other")}, CodeInArray},
		"owner":                {[]Operation{keep("other", "list.3")}, CodeInArray},
		"on-leave":             {[]Operation{onLeave(tree.Path{"list", "0"}, deletion("other"))}, CodeInArray},
		"mark":                 {[]Operation{mark("list.0")}, CodeInArray},
		"the array":            {[]Operation{expire("list"), keep("other", "list")}, CodeOK},
		"an object's 0":        {[]Operation{expire("other.0")}, CodeOK},
		"renewal":              {[]Operation{expire("list.1")}, CodeOK},
		"renewal with a write": {[]Operation{writeText(t, OpPut, "list.1", `2`), expire("")}, CodeOK},
		"stored rules again":   {[]Operation{keep("list.2", "list.3"), onLeave(tree.Path{"list", "4"}, deletion("other")), mark("list.5"), ephemeral("list.6")}, CodeOK},
		"removal of lifetimes": {[]Operation{{Kind: OpPersist, Path: tree.Path{"list", "1"}}, onLeave(tree.Path{"list", "0"})}, CodeOK},
	})
}

func TestRestoreKeepsTheLifetimesOfElements(t *testing.T) {
	old := newDriver(t, ProtectLevel-1)
	old.must(elementLifetimes(t)...)
	var file bytes.Buffer
	err := Backup{Tree: old.State().Tree, Lives: old.State().Lasting()}.Encode(&file)
	if err != nil {
		t.Fatal(err)
	}
	d := newDriver(t, ProtectLevel)
	for range 2 { // the second restore preserves the leased element
		part, _ := EncodePart(Part{Restore: 1, Bytes: file.Bytes()})
		restore, _ := EncodeRestoreAt(Parts{Restore: 1, Count: 1}, RestorePoint{}, nil)
		for i, kind := range []Kind{KindStage, KindRestoreAt} {
			d.sequence++
			answer := d.step(AppendCommand(nil, kind, Header{d.session, d.sequence, d.sequence}, [][]byte{part, restore}[i]))
			if answer.Code != CodeOK {
				t.Fatal(answer.Code.Err())
			}
		}
		got, want := d.State().Lasting(), old.State().Lasting()
		if len(want) != 3 || !bytes.Equal(appendOperations(nil, got), appendOperations(nil, want)) {
			t.Fatalf("got the lifetimes %v, want %v", got, want)
		}
		d.must(writeText(t, OpExpire, "list.1", `60000`))
	}
}

func TestOnLeaveSkipsMissingItemsAndReportsOtherFailures(t *testing.T) {
	done, expire := set(t, "done", `1`), write(OpExpire, tree.IntValue(1000))
	for name, c := range map[string]struct {
		operation Operation
		level     Level
		// report is a part of the reported error, or empty if the other operations apply.
		report string
	}{
		"remove":        {Operation{Kind: OpRemove, Path: tree.Path{"gone"}}, ProtectLevel, ""},
		"update":        {writeText(t, OpUpdate, "gone", `1`), ProtectLevel, ""},
		"replace":       {writeText(t, OpReplace, "gone", `1`), ProtectLevel, ""},
		"remove-at":     {writeText(t, OpRemoveAt, "gone", `0`), ProtectLevel, ""},
		"expire":        {writeText(t, OpExpire, "gone", `5`), ProtectLevel, ""},
		"earlier level": {Operation{Kind: OpRemove, Path: tree.Path{"gone"}}, ProtectLevel - 1, "remove gone: "},
		"wrong kind":    {writeText(t, OpAdd, "text", `1`), ProtectLevel, "add text: wrong kind"},
		"below a leaf":  {writeText(t, OpPut, "text.a", `1`), ProtectLevel, "put text.a: wrong kind"},
		"exists":        {writeText(t, OpInsert, "text", `1`), ProtectLevel, "insert text: "},
		"quota":         {write(OpSet, nulls(2000), "small"), ProtectLevel, "quota"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, c.level)
			var reports []string
			d.OnDroppedLeave(func(err error) { reports = append(reports, err.Error()) })
			d.must(set(t, "text", `"a"`), set(t, "me", `1`), write(OpQuota, Quota{Items: 1}.Value(), "small"),
				onLeave(tree.Path{"me"}, done, c.operation, expire, set(t, "last", `1`)))
			d.must(deletion("me"))
			applies := c.report == ""
			_, leased := d.State().Lease(done.Path)
			if d.item("done").Exists() != applies || d.item("last").Exists() != applies || d.item("gone").Exists() || leased {
				t.Errorf("the tree is %v; done has a lease: %t", d.item().Value(), leased)
			}
			if applies && len(reports) > 0 || !applies && (len(reports) != 1 || !strings.Contains(reports[0], c.report)) {
				t.Errorf("got the reports %q, want %q", reports, c.report)
			}
		})
	}
}

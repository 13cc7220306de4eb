package fsm

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// writeText returns an operation with a path and a value in text form.
func writeText(t testing.TB, kind protocol.OperationKind, path, json string) protocol.Operation {
	t.Helper()
	return protocol.Operation{Kind: kind, Path: parsePath(t, path), Value: parseValue(t, json)}
}

// protectionCase is a write that succeeds below ProtectLevel, and has the outcome want from that level on.
type protectionCase struct {
	write []protocol.Operation
	want  protocol.Code
}

// checkProtectionCases applies setup below ProtectLevel, and then each write with and without a raise.
func checkProtectionCases(t *testing.T, setup []protocol.Operation, cases map[string]protectionCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[protocol.Level]protocol.Code{protocol.ProtectLevel - 1: protocol.CodeOK, protocol.ProtectLevel: c.want} {
				d := newDriver(t, protocol.ProtectLevel-1)
				d.must(setup...)
				d.step(protocol.EncodeRaise(level))
				before := observable(d.State())
				answer, _ := d.try(c.write...)
				err := answer.Explain(protocol.Transaction{Operations: c.write})
				if answer.Code != want {
					t.Errorf("level %d: got %v, want %v", level, err, want.Err())
				}
				if err != nil && (!errors.Is(err, protocol.ErrWrongKind) || !slices.Equal(before, observable(d.State()))) {
					t.Errorf("level %d: %v has changed the state, or is not an ErrWrongKind", level, err)
				}
			}
		})
	}
}

func TestPutDoesNotReplaceALeafAboveItsPath(t *testing.T) {
	one := func(kind protocol.OperationKind, path string) []protocol.Operation {
		return []protocol.Operation{writeText(t, kind, path, `1`)}
	}
	checkProtectionCases(t, []protocol.Operation{set(t, "files", `{"notes":"text","none":null,"link":{"_":"$ref","path":"x"}}`)}, map[string]protectionCase{
		"below a leaf":     {one(protocol.OpPut, "files.notes.bak"), protocol.CodeWrongKind},
		"far below a leaf": {one(protocol.OpPut, "files.notes.a.b"), protocol.CodeWrongKind},
		"below a link":     {one(protocol.OpPut, "files.link.a"), protocol.CodeWrongKind},
		"below a new leaf": {slices.Concat(one(protocol.OpPut, "new"), one(protocol.OpPut, "new.a")), protocol.CodeWrongKind},
		"below null":       {one(protocol.OpPut, "files.none.bak"), protocol.CodeOK},
		"of the leaf":      {one(protocol.OpPut, "files.notes"), protocol.CodeOK},
		"set":              {one(protocol.OpSet, "files.notes.bak"), protocol.CodeOK},
	})
}

func TestValueDoesNotOverwriteALiveRecipe(t *testing.T) {
	one := func(kind protocol.OperationKind, path, json string) []protocol.Operation {
		return []protocol.Operation{writeText(t, kind, path, json)}
	}
	declare := func(path, kind string, class Class) protocol.Operation {
		return protocol.Declare{Path: parsePath(t, path), Kind: kind, Class: class}.Operation()
	}
	setup := []protocol.Operation{
		declare("orders.x.lock", "lock", protocol.ClassLive), declare("0.lock", "lock", protocol.ClassLive), declare("p.parts", "partitions", protocol.ClassLive),
		declare("jobs.q", "queue", protocol.ClassProgress),
		set(t, "orders", `{"x":{"n":1,"lock":{"a":true,"b":true}},"y":{"draft":1}}`), set(t, "0.lock.a", `true`),
		set(t, "p.parts.owners.1", `"w"`), set(t, "jobs.q.taken.a", `true`),
		{Kind: protocol.OpKeepWhile, Path: parsePath(t, "p.parts.owners.1"), Keeper: parsePath(t, "orders.y")},
	}
	for _, path := range []string{"orders.x.lock.a", "orders.x.lock.b", "orders.y.draft", "0.lock.a", "jobs.q.taken.a"} {
		setup = append(setup, writeText(t, protocol.OpExpire, path, `60000`))
	}
	checkProtectionCases(t, setup, map[string]protectionCase{
		"put of the record":      {one(protocol.OpPut, "orders.x", `{"n":2}`), protocol.CodeRecipeInUse},
		"put of the collection":  {one(protocol.OpPut, "orders", `{}`), protocol.CodeRecipeInUse},
		"put at the lock":        {one(protocol.OpPut, "orders.x.lock", `{"n":2}`), protocol.CodeRecipeInUse},
		"put without a waiter":   {one(protocol.OpPut, "orders.x", `{"lock":{"a":true}}`), protocol.CodeRecipeInUse},
		"replace":                {one(protocol.OpReplace, "orders.x", `{"n":2}`), protocol.CodeRecipeInUse},
		"set of a leaf":          {one(protocol.OpSet, "orders.x", `1`), protocol.CodeRecipeInUse},
		"set of an array":        {one(protocol.OpSet, "orders", `{"x":[1]}`), protocol.CodeRecipeInUse},
		"update with a nil map":  {one(protocol.OpUpdate, "orders.x", `{"lock":null}`), protocol.CodeRecipeInUse},
		"array at the root":      {one(protocol.OpSet, "", `[1]`), protocol.CodeRecipeInUse},
		"owned entry":            {one(protocol.OpSet, "p", `{"parts":{"owners":null}}`), protocol.CodeRecipeInUse},
		"merged array at root":   {one(protocol.OpSet, "", `[{"n":1}]`), protocol.CodeOK},
		"put with the entries":   {one(protocol.OpPut, "orders.x", `{"n":2,"lock":{"a":true,"b":true}}`), protocol.CodeOK},
		"merge":                  {one(protocol.OpSet, "orders", `{"x":{"n":2,"lock":{}}}`), protocol.CodeOK},
		"put of a field":         {one(protocol.OpPut, "orders.x.n", `2`), protocol.CodeOK},
		"put of an entry":        {one(protocol.OpPut, "orders.x.lock.a", `2`), protocol.CodeOK},
		"put over a TTL":         {one(protocol.OpPut, "orders.y", `{}`), protocol.CodeOK},
		"put over another class": {one(protocol.OpPut, "jobs", `{}`), protocol.CodeOK},
		"delete":                 {[]protocol.Operation{deletion("orders", "x")}, protocol.CodeOK},
		"put after the release": {
			append([]protocol.Operation{deletion("orders", "x", "lock", "a"), deletion("orders", "x", "lock", "b")}, one(protocol.OpPut, "orders.x", `{}`)...), protocol.CodeOK,
		},
	})
}

func TestEntryOfALiveRecipeCannotBecomePermanent(t *testing.T) {
	one := func(path string) []protocol.Operation {
		return []protocol.Operation{{Kind: protocol.OpPersist, Path: parsePath(t, path)}}
	}
	setup := []protocol.Operation{
		protocol.Declare{Path: tree.Path{"lock"}, Kind: "lock", Class: protocol.ClassLive}.Operation(),
		protocol.Declare{Path: tree.Path{"queue"}, Kind: "queue", Class: protocol.ClassProgress}.Operation(),
		set(t, "lock", `{"leased":true,"ephemeral":true,"data":{"draft":1}}`), set(t, "queue.a", `1`), set(t, "draft", `1`),
		writeText(t, protocol.OpEphemeral, "lock.ephemeral", `60000`),
	}
	for _, path := range []string{"lock.leased", "lock.data.draft", "queue.a", "draft"} {
		setup = append(setup, writeText(t, protocol.OpExpire, path, `60000`))
	}
	checkProtectionCases(t, setup, map[string]protectionCase{
		"leased entry":     {one("lock.leased"), protocol.CodeRecipeInUse},
		"ephemeral entry":  {one("lock.ephemeral"), protocol.CodeRecipeInUse},
		"written entry":    {append([]protocol.Operation{set(t, "lock.leased", `2`)}, one("")...), protocol.CodeRecipeInUse},
		"the recipe":       {one("lock"), protocol.CodeOK},
		"data":             {one("lock.data"), protocol.CodeOK},
		"data with a TTL":  {one("lock.data.draft"), protocol.CodeOK},
		"another class":    {one("queue.a"), protocol.CodeOK},
		"outside a recipe": {one("draft"), protocol.CodeOK},
		"a new item":       {append([]protocol.Operation{deletion("lock", "leased"), set(t, "lock.leased", `2`)}, one("")...), protocol.CodeOK},
	})
}

func TestOperationSparesItemsWithLifetimes(t *testing.T) {
	keepWhile := func(path, owner string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpKeepWhile, Path: parsePath(t, path), Keeper: parsePath(t, owner)}
	}
	for _, c := range []struct {
		write                protocol.Operation
		temporary, lifetimes protocol.Code
	}{
		{deletion("leased"), protocol.CodeConflict, protocol.CodeConflict},
		{deletion("claim"), protocol.CodeConflict, protocol.CodeConflict},
		{deletion("dependent"), protocol.CodeOK, protocol.CodeConflict},
		{deletion("owner"), protocol.CodeOK, protocol.CodeConflict},
		{deletion("plain"), protocol.CodeOK, protocol.CodeOK},
		{deletion("missing"), protocol.CodeOK, protocol.CodeOK},
		{writeText(t, protocol.OpPut, "leased", `{"b":1}`), protocol.CodeConflict, protocol.CodeConflict},
		{writeText(t, protocol.OpPut, "leased", `{"a":2}`), protocol.CodeOK, protocol.CodeOK},
		{writeText(t, protocol.OpPut, "leased.a", `[]`), protocol.CodeOK, protocol.CodeOK},
	} {
		for spare, want := range map[protocol.Spare]protocol.Code{protocol.SpareTemporary: c.temporary, protocol.SpareLifetimes: c.lifetimes} {
			d := newDriver(t, protocol.ProtectLevel)
			d.must(set(t, "", `{"leased":{"a":1},"claim":1,"dependent":1,"owner":1,"plain":1,"first":1}`),
				writeText(t, protocol.OpExpire, "leased.a", `60000`), keepWhile("claim", "leased.a"), keepWhile("dependent", "owner"))
			before := observable(d.State())
			c.write.Spares = spare
			answer, _ := d.try(deletion("first"), c.write)
			if answer.Code != want || want != protocol.CodeOK && !slices.Equal(before, observable(d.State())) {
				t.Errorf("%v that spares class %d: got %v, want %v and no partial write", c.write, spare, answer.Code.Err(), want.Err())
			}
		}
	}
}

func TestRevertCommandRemovesNoTemporaryItem(t *testing.T) {
	for level, want := range map[protocol.Level]protocol.Code{protocol.ProtectLevel - 1: protocol.CodeOK, protocol.ProtectLevel: protocol.CodeConflict} {
		r, path := newReverter(t, level), tree.Path{"a"}
		r.write(set(t, "a", `{"leased":1,"plain":1}`), writeText(t, protocol.OpExpire, "a.leased", `60000`))
		revert := func(key string) protocol.Code {
			return r.send(protocol.KindRevert)(protocol.EncodeRevert(protocol.Revert{Path: path, Parts: r.stage(revertContent(path, deletion("a", key)))}, nil)).Code
		}
		plain, leased := revert("plain"), revert("leased")
		if plain != protocol.CodeOK || leased != want {
			t.Errorf("level %d: got %v for the plain item and %v for the leased one", level, plain.Err(), leased.Err())
		}
	}
}

// elementLifetimes creates items in an array with each kind of lifetime.
func elementLifetimes(t *testing.T) []protocol.Operation {
	return []protocol.Operation{
		set(t, "list", `[{"a":1},"ttl","owned","owner","leave",{"a":1},"ephemeral"]`), set(t, "other", `{"0":1,"1":1}`),
		writeText(t, protocol.OpExpire, "list.1", `60000`),
		{Kind: protocol.OpKeepWhile, Path: tree.Path{"list", "2"}, Keeper: tree.Path{"list", "3"}},
		onLeave(tree.Path{"list", "4"}, set(t, "left", `1`)),
	}
}

func TestItemsInArraysGetNoNewLifetimes(t *testing.T) {
	expire := func(path string) protocol.Operation { return writeText(t, protocol.OpExpire, path, `1000`) }
	ephemeral := func(path string) protocol.Operation { return writeText(t, protocol.OpEphemeral, path, `1000`) }
	mark := func(path string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: parsePath(t, path)}
	}
	keep := func(path, owner string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpKeepWhile, Path: parsePath(t, path), Keeper: parsePath(t, owner)}
	}
	checkProtectionCases(t, append(elementLifetimes(t), mark("list.5"), ephemeral("list.6")), map[string]protectionCase{
		"TTL":                  {[]protocol.Operation{expire("list.0")}, protocol.CodeInArray},
		"TTL of a field":       {[]protocol.Operation{expire("list.0.a")}, protocol.CodeInArray},
		"TTL with the write":   {[]protocol.Operation{set(t, "list.7", `1`), expire("")}, protocol.CodeInArray},
		"TTL beside a gap":     {[]protocol.Operation{deletion("list", "1"), expire("list.0")}, protocol.CodeInArray},
		"TTL of a new item":    {[]protocol.Operation{deletion("list", "1"), set(t, "list.1", `1`), expire("")}, protocol.CodeInArray},
		"TTL beside an owner":  {[]protocol.Operation{expire("list.2")}, protocol.CodeInArray},
		"ephemeral":            {[]protocol.Operation{ephemeral("list.2")}, protocol.CodeInArray},
		"dependent":            {[]protocol.Operation{keep("list.0", "other")}, protocol.CodeInArray},
		"owner":                {[]protocol.Operation{keep("other", "list.3")}, protocol.CodeInArray},
		"on-leave":             {[]protocol.Operation{onLeave(tree.Path{"list", "0"}, deletion("other"))}, protocol.CodeInArray},
		"mark":                 {[]protocol.Operation{mark("list.0")}, protocol.CodeInArray},
		"the array":            {[]protocol.Operation{expire("list"), keep("other", "list")}, protocol.CodeOK},
		"an object's 0":        {[]protocol.Operation{expire("other.0")}, protocol.CodeOK},
		"renewal":              {[]protocol.Operation{expire("list.1")}, protocol.CodeOK},
		"renewal with a write": {[]protocol.Operation{writeText(t, protocol.OpPut, "list.1", `2`), expire("")}, protocol.CodeOK},
		"stored rules again":   {[]protocol.Operation{keep("list.2", "list.3"), onLeave(tree.Path{"list", "4"}, deletion("other")), mark("list.5"), ephemeral("list.6")}, protocol.CodeOK},
		"removal of lifetimes": {[]protocol.Operation{{Kind: protocol.OpPersist, Path: tree.Path{"list", "1"}}, onLeave(tree.Path{"list", "0"})}, protocol.CodeOK},
	})
}

func TestRestoreKeepsTheLifetimesOfElements(t *testing.T) {
	old := newDriver(t, protocol.ProtectLevel-1)
	old.must(elementLifetimes(t)...)
	var file bytes.Buffer
	err := Backup{Tree: old.State().Tree, Lives: old.State().Lasting()}.Encode(&file)
	if err != nil {
		t.Fatal(err)
	}
	d := newDriver(t, protocol.ProtectLevel)
	for range 2 { // the second restore preserves the leased element
		part, _ := protocol.EncodePart(protocol.Part{Restore: 1, Bytes: file.Bytes()})
		restore, _ := protocol.EncodeRestoreAt(protocol.Parts{Restore: 1, Count: 1}, protocol.RestorePoint{}, nil)
		for i, kind := range []protocol.Kind{protocol.KindStage, protocol.KindRestoreAt} {
			d.sequence++
			answer := d.step(protocol.AppendCommand(nil, kind, protocol.Header{Session: d.session, Sequence: d.sequence, Floor: d.sequence}, [][]byte{part, restore}[i]))
			if answer.Code != protocol.CodeOK {
				t.Fatal(answer.Code.Err())
			}
		}
		got, want := d.State().Lasting(), old.State().Lasting()
		if len(want) != 3 || !bytes.Equal(protocol.AppendOperations(nil, got), protocol.AppendOperations(nil, want)) {
			t.Fatalf("got the lifetimes %v, want %v", got, want)
		}
		d.must(writeText(t, protocol.OpExpire, "list.1", `60000`))
	}
}

func TestOnLeaveSkipsMissingItemsAndReportsOtherFailures(t *testing.T) {
	done, expire := set(t, "done", `1`), write(protocol.OpExpire, tree.IntValue(1000))
	for name, c := range map[string]struct {
		operation protocol.Operation
		level     protocol.Level
		// report is a part of the reported error, or empty if the other operations apply.
		report string
	}{
		"remove":        {protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"gone"}}, protocol.ProtectLevel, ""},
		"update":        {writeText(t, protocol.OpUpdate, "gone", `1`), protocol.ProtectLevel, ""},
		"replace":       {writeText(t, protocol.OpReplace, "gone", `1`), protocol.ProtectLevel, ""},
		"remove-at":     {writeText(t, protocol.OpRemoveAt, "gone", `0`), protocol.ProtectLevel, ""},
		"expire":        {writeText(t, protocol.OpExpire, "gone", `5`), protocol.ProtectLevel, ""},
		"earlier level": {protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"gone"}}, protocol.ProtectLevel - 1, "remove gone: "},
		"wrong kind":    {writeText(t, protocol.OpAdd, "text", `1`), protocol.ProtectLevel, "add text: wrong kind"},
		"below a leaf":  {writeText(t, protocol.OpPut, "text.a", `1`), protocol.ProtectLevel, "put text.a: wrong kind"},
		"exists":        {writeText(t, protocol.OpInsert, "text", `1`), protocol.ProtectLevel, "insert text: "},
		"quota":         {write(protocol.OpSet, nulls(2000), "small"), protocol.ProtectLevel, "quota"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDriver(t, c.level)
			var reports []string
			d.OnDroppedLeave(func(err error) { reports = append(reports, err.Error()) })
			d.must(set(t, "text", `"a"`), set(t, "me", `1`), write(protocol.OpQuota, Quota{Items: 1}.Value(), "small"),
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

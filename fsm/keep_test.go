package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/tree"
)

const (
	storedQueue  = `{"paused":1,"tasks":{"k":{"value":1}}}`
	storedRecord = `{"ids":7,"mail":` + storedQueue + `,"name":"old","parts":{"a":{"ids":3,"n":1}}}`
)

// withRecipes returns a driver whose item r is storedRecord, with sequences and a queue. The item s has recipes without tasks.
func withRecipes(t *testing.T, level Level) *driver {
	declare := func(path, kind string, class Class) Operation {
		return Declare{Declaration: Declaration{parsePath(t, path), kind, class}}.Operation()
	}
	d := newDriver(t, level)
	d.must(declare("r.ids", "ids", ClassSequence), declare("r.parts.a.ids", "ids", ClassSequence), declare("r.mail", "queue", ClassProgress),
		declare("s.idle", "queue", ClassProgress), declare("s.daily", "schedule", ClassProgress), declare("s.ids", "ids", ClassSequence),
		set(t, "r", storedRecord), set(t, "s", `{"idle":{"paused":1,"note":{"a":1}},"daily":{"status":{"last":{"n":1}}},"ids":null}`))
	return d
}

func TestValueDoesNotOverwriteASequenceOrTasks(t *testing.T) {
	const parts = `"parts":{"a":{"ids":3}}`
	for name, c := range map[string]struct {
		kind       OperationKind
		path, json string
		want       Code
	}{
		"without a sequence":        {OpPut, "r", `{"mail":` + storedQueue + `,` + parts + `}`, CodeRecipeInUse},
		"without the queue":         {OpReplace, "r", `{"ids":7,` + parts + `}`, CodeRecipeInUse},
		"without the tasks":         {OpPut, "r", `{"ids":7,"mail":{"note":1},` + parts + `}`, CodeRecipeInUse},
		"without a deep sequence":   {OpPut, "r.parts", `{"a":{}}`, CodeRecipeInUse},
		"a leaf above":              {OpSet, "r.parts", `1`, CodeRecipeInUse},
		"an array above":            {OpUpdate, "r", `{"parts":[1]}`, CodeRecipeInUse},
		"null for a sequence":       {OpSet, "", `{"r":{"ids":null}}`, CodeRecipeInUse},
		"null for the tasks":        {OpSet, "r", `{"mail":{"tasks":null}}`, CodeRecipeInUse},
		"a lower number":            {OpPut, "r.parts", `{"a":{"ids":2}}`, CodeRecipeInUse},
		"a lower number, merged":    {OpSet, "r", `{"ids":6}`, CodeRecipeInUse},
		"other tasks":               {OpPut, "r", `{"ids":7,"mail":{"tasks":{"j":{"value":1}}},` + parts + `}`, CodeRecipeInUse},
		"a further task":            {OpPut, "r", `{"ids":7,"mail":{"tasks":{"j":{"value":1},"k":{"value":1}}},` + parts + `}`, CodeRecipeInUse},
		"a further task, merged":    {OpSet, "r", `{"mail":{"delayed":{"5":{"tasks":{"j":{"value":1}}}}}}`, CodeRecipeInUse},
		"a task at the queue":       {OpSet, "r.mail", `{"tasks":{"j":{"value":1}}}`, CodeOK},
		"flat data beside tasks":    {OpSet, "r", `{"mail":{"note":{"a":1}}}`, CodeOK},
		"an array for the tasks":    {OpSet, "r", `{"mail":{"tasks":[]}}`, CodeRecipeInUse},
		"a merge into the tasks":    {OpSet, "r", `{"mail":{"tasks":{}}}`, CodeOK},
		"lowered at its own path":   {OpPut, "r.ids", `1`, CodeOK},
		"with all recipes":          {OpPut, "r", `{"ids":7,"mail":{"tasks":{"k":{"value":1}}},` + parts + `}`, CodeOK},
		"a merge":                   {OpSet, "r", `{"name":null,"ids":8,"mail":{"note":1},"parts":{"a":{}}}`, CodeOK},
		"an array for the root":     {OpSet, "", `[1]`, CodeOK},
		"the sequence's own path":   {OpPut, "r.ids", `null`, CodeOK},
		"the queue's own path":      {OpPut, "r.mail", `{}`, CodeOK},
		"inside the queue":          {OpPut, "r.mail.tasks", `{}`, CodeOK},
		"recipes that have no work": {OpPut, "s", `{}`, CodeOK},
		"a delete":                  {OpDelete, "r", `null`, CodeOK},
	} {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[Level]Code{KeepLevel - 1: CodeOK, KeepLevel: c.want} {
				d := withRecipes(t, level)
				before := observable(d.State())
				answer, _ := d.try(writeText(t, c.kind, c.path, c.json))
				if answer.Code != want || want != CodeOK && !slices.Equal(before, observable(d.State())) {
					t.Errorf("level %d: got %v, want %v and no change after an error", level, answer.Code.Err(), want.Err())
				}
			}
		})
	}
}

func TestPutKeepsOrDeletesRecipesOnRequest(t *testing.T) {
	const mail, parts = `"mail":` + storedQueue, `"parts":{"a":{"ids":3}}`
	for name, c := range map[string]struct {
		keeps  Keep
		spares Spare
		// want is empty for a refusal.
		json, want string
	}{
		"undeclared keys":         {KeepRecipes, 0, `{"name":"new"}`, `{"ids":7,` + mail + `,"name":"new",` + parts + `}`},
		"zero fields":             {KeepRecipes, 0, `{"ids":0,"mail":null}`, `{"ids":7,` + mail + `,` + parts + `}`},
		"a higher number":         {KeepRecipes, 0, `{"ids":9,"mail":{}}`, `{"ids":9,` + mail + `,` + parts + `}`},
		"inside a field":          {KeepRecipes, 0, `{"parts":{"a":{"m":2},"b":1}}`, `{"ids":7,` + mail + `,"parts":{"a":{"ids":3,"m":2},"b":1}}`},
		"inside a removed entry":  {KeepRecipes, 0, `{"parts":{"b":1}}`, ``},
		"inside a cleared field":  {KeepRecipes, 0, `{"parts":null}`, ``},
		"other data at the queue": {KeepRecipes, 0, `{"mail":"text"}`, ``},
		"not an object":           {KeepRecipes, 0, `1`, ``},
		"an import":               {KeepNothing, 0, `{}`, `{}`},
		"a revert":                {0, SpareTemporary, `{}`, `{}`},
	} {
		t.Run(name, func(t *testing.T) {
			d := withRecipes(t, KeepLevel)
			before, put := d.State(), writeText(t, OpPut, "r", c.json)
			put.Keeps, put.Spares = c.keeps, c.spares
			write := Transaction{Operations: []Operation{put}}
			view := NewView(before.Tree)
			view.FollowRecipes(before)
			view.Apply(write)
			answer, _ := d.try(put)
			got, after := d.item("r").Value().String(), d.State()
			switch {
			case c.want == "":
				if answer.Code != CodeRecipeInUse || got != storedRecord {
					t.Errorf("got %s and %v, want a refusal", got, answer.Code.Err())
				}
			case got != c.want || view.Tree().Digest() != after.Tree.Digest():
				t.Errorf("got %s and %v, and the view has %v; want %s", got, answer.Code.Err(), view.Tree().Root().Value(), c.want)
			case c.keeps == KeepRecipes:
				task, _ := after.Tree.Get(parsePath(t, "r.mail.tasks.k"))
				declared := slices.Collect(after.Declarations(DeclarationFilter{Prefix: tree.Path{"r"}}))
				if task.Newest() > before.Tree.Revision() || len(declared) != 3 {
					t.Errorf("the task has revision %d, and the declarations are %v", task.Newest(), declared)
				}
			}
		})
	}
}

func TestMemoryDeltaDoesNotCreditKeptItems(t *testing.T) {
	for name, c := range map[string]struct {
		keeps  Keep
		fields string
	}{
		"an undeclared queue":      {KeepRecipes, ``},
		"a nil field at the queue": {KeepRecipes, `"mail":null,`},
		"a collection":             {KeepObjects, ``},
		"all others":               {KeepOthers, ``},
	} {
		d := withRecipes(t, KeepLevel)
		d.must(set(t, "r.mail.tasks.k.value", fmt.Sprintf(`"%04000d"`, 0)))
		if c.keeps != KeepRecipes {
			d.must(set(t, "r.orders.o1", fmt.Sprintf(`"%04000d"`, 0)))
		}
		put := writeText(t, OpPut, "r", fmt.Sprintf(`{%s"text":"%02000d"}`, c.fields, 0))
		put.Keeps = c.keeps
		before := d.State()
		d.must(put)
		predicted, grown := before.MemoryDelta(Transaction{Operations: []Operation{put}}).Alone, d.State().Memory()-before.Memory()
		const rounding = 1 // tree.EstimateMemory rounds bytes/8 down, for the new item in the estimate and for the whole tree in Memory
		if grown <= 0 || predicted+rounding < grown {
			t.Errorf("%s: the state has grown by %d bytes, and the estimate is %d", name, grown, predicted)
		}
		// A full cluster must still accept a record that shrinks.
		put.Value, put.Omitted = parseValue(t, `{"other":1}`), []string{"text"}
		predicted = d.State().MemoryDelta(Transaction{Operations: []Operation{put}}).Alone
		if predicted > 0 {
			t.Errorf("%s: the estimate for a smaller record is %d", name, predicted)
		}
	}
}

func TestPutAroundRecipesPaysForEachChild(t *testing.T) {
	d := withRecipes(t, KeepLevel)
	members := map[string]tree.Value{}
	for i := range 100 {
		members[fmt.Sprint("k", i)] = tree.NullValue()
	}
	d.must(write(OpSet, tree.ObjectValue(members), "r"))
	put := writeText(t, OpPut, "r", `{}`)
	put.Keeps = KeepRecipes
	draft := d.State().draft()
	draft.cost.begin(MaxCost - 50*operationCost)
	answer := draft.apply(&Transaction{Operations: []Operation{put}})
	if answer.Code != CodeTooLarge || draft.Tree().Digest() != d.State().Tree.Digest() {
		t.Errorf("got %v, want ErrTooLarge and no change", answer.Code.Err())
	}
}

func TestKeepsIsEncodedAndNeedsItsLevel(t *testing.T) {
	path := tree.Path{"a"}
	leave := Operation{Kind: OpOnLeave, Path: path, Leave: []Operation{{Kind: OpPut, Path: path, Keeps: KeepRecipes, Omitted: []string{"b"}}}}
	want := Transaction{
		Conditions: []Condition{{Kind: CondNoNewData, Path: path, Revision: 300}, {Kind: CondFieldsUnmodified, Path: path, Revision: 300, Stored: 1, Fields: []string{"b", "c"}}},
		Operations: []Operation{{Kind: OpReplace, Path: path, Keeps: KeepNothing}, leave},
	}
	mustBeGolden(t, "command_keeps.v1", transactionCommand(Header{4096, 300, 299}, want))
	got, err := DecodeCommand(golden(t, "command_keeps.v1"))
	if err != nil || !reflect.DeepEqual(got.Transaction, want) {
		t.Errorf("read as %+v with error %v", got, err)
	}
	for _, o := range []Operation{{Kind: OpSet, Keeps: KeepRecipes}, {Kind: OpPut, Keeps: KeepOthers + 1}, {Kind: OpPut, Keeps: KeepRecipes, Spares: SpareTemporary}} {
		o.Path = path
		err = o.Validate()
		if !errors.Is(err, tree.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", o, err)
		}
	}
	var file bytes.Buffer
	err = Backup{Tree: tree.New(), Lives: []Operation{leave}}.Encode(&file)
	version := file.Bytes()[len(backupMagic)+1]
	backup, unreadable := DecodeBackup(&file)
	if err != nil || unreadable != nil || version != keepsBackupVersion || backup.Level() != KeepLevel {
		t.Errorf("the backup has version %d and level %d, with the errors %v and %v", version, backup.Level(), err, unreadable)
	}
}

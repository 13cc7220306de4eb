package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	storedQueue  = `{"paused":1,"tasks":{"k":{"value":1}}}`
	storedRecord = `{"ids":7,"mail":` + storedQueue + `,"name":"old","parts":{"a":{"ids":3,"n":1}}}`
)

// withRecipes returns a driver whose item r is storedRecord, with sequences and a queue. The item s has recipes without tasks,
// n has a queue inside another, p has data beside a schedule and a reaction, and o has a recipe of another kind.
func withRecipes(t *testing.T, level protocol.Level) *driver {
	declare := func(path, kind string, class Class) protocol.Operation {
		return protocol.Declare{Path: parsePath(t, path), Kind: kind, Class: class}.Operation()
	}
	d := newDriver(t, level)
	d.must(declare("r.ids", "ids", protocol.ClassSequence), declare("r.parts.a.ids", "ids", protocol.ClassSequence), declare("r.mail", "queue", protocol.ClassProgress),
		declare("s.idle", "queue", protocol.ClassProgress), declare("s.daily", "schedule", protocol.ClassProgress), declare("s.ids", "ids", protocol.ClassSequence),
		set(t, "r", storedRecord), set(t, "s", `{"idle":{"paused":1,"note":{"a":1},"config":{"retry":{"max":3}}},"daily":{"status":{"last":{"n":1}}},"ids":null}`))
	d.must(declare("p.daily", "schedule", protocol.ClassProgress), declare("p.sync", "reaction", protocol.ClassProgress), declare("o.own", "own", protocol.ClassProgress),
		set(t, "p", `{"daily":{"note":1,"paused":1},"sync":{"cursor":1,"note":1}}`), set(t, "o.own", `{"done":1,"note":1}`))
	d.must(declare("n.mail", "queue", protocol.ClassProgress), declare("n.mail.urgent", "queue", protocol.ClassProgress), set(t, "n.mail.urgent", storedQueue))
	return d
}

func TestValueDoesNotOverwriteASequenceOrTasks(t *testing.T) {
	const parts = `"parts":{"a":{"ids":3}}`
	for name, c := range map[string]struct {
		kind       protocol.OperationKind
		path, json string
		want       protocol.Code
	}{
		"without a sequence":        {protocol.OpPut, "r", `{"mail":` + storedQueue + `,` + parts + `}`, protocol.CodeRecipeInUse},
		"without the queue":         {protocol.OpReplace, "r", `{"ids":7,` + parts + `}`, protocol.CodeRecipeInUse},
		"without the tasks":         {protocol.OpPut, "r", `{"ids":7,"mail":{"note":1,"paused":1},` + parts + `}`, protocol.CodeRecipeInUse},
		"without a deep sequence":   {protocol.OpPut, "r.parts", `{"a":{}}`, protocol.CodeRecipeInUse},
		"a leaf above":              {protocol.OpSet, "r.parts", `1`, protocol.CodeRecipeInUse},
		"an array above":            {protocol.OpUpdate, "r", `{"parts":[1]}`, protocol.CodeRecipeInUse},
		"null for a sequence":       {protocol.OpSet, "", `{"r":{"ids":null}}`, protocol.CodeRecipeInUse},
		"null for the tasks":        {protocol.OpSet, "r", `{"mail":{"tasks":null}}`, protocol.CodeRecipeInUse},
		"a lower number":            {protocol.OpPut, "r.parts", `{"a":{"ids":2}}`, protocol.CodeRecipeInUse},
		"a lower number, merged":    {protocol.OpSet, "r", `{"ids":6}`, protocol.CodeRecipeInUse},
		"other tasks":               {protocol.OpPut, "r", `{"ids":7,"mail":{"paused":1,"tasks":{"j":{"value":1}}},` + parts + `}`, protocol.CodeRecipeInUse},
		"a further task":            {protocol.OpPut, "r", `{"ids":7,"mail":{"paused":1,"tasks":{"j":{"value":1},"k":{"value":1}}},` + parts + `}`, protocol.CodeRecipeInUse},
		"a further task, merged":    {protocol.OpSet, "r", `{"mail":{"delayed":{"5":{"tasks":{"j":{"value":1}}}}}}`, protocol.CodeRecipeInUse},
		"a task at the queue":       {protocol.OpSet, "r.mail", `{"tasks":{"j":{"value":1}}}`, protocol.CodeOK},
		"flat data beside tasks":    {protocol.OpSet, "r", `{"mail":{"note":{"a":1}}}`, protocol.CodeOK},
		"nested data beside tasks":  {protocol.OpSet, "r", `{"mail":{"config":{"retry":{"max":3}}}}`, protocol.CodeOK},
		"null for nested data":      {protocol.OpSet, "s", `{"idle":{"config":null}}`, protocol.CodeOK},
		"without a nested queue":    {protocol.OpPut, "n", `{"mail":{}}`, protocol.CodeRecipeInUse},
		"a task of a nested queue":  {protocol.OpSet, "n", `{"mail":{"urgent":{"tasks":{"j":{"value":1}}}}}`, protocol.CodeRecipeInUse},
		"an array for the tasks":    {protocol.OpSet, "r", `{"mail":{"tasks":[]}}`, protocol.CodeRecipeInUse},
		"a merge into the tasks":    {protocol.OpSet, "r", `{"mail":{"tasks":{}}}`, protocol.CodeOK},
		"lowered at its own path":   {protocol.OpPut, "r.ids", `1`, protocol.CodeOK},
		"without the pause":         {protocol.OpPut, "r", `{"ids":7,"mail":{"tasks":{"k":{"value":1}}},` + parts + `}`, protocol.CodeRecipeInUse},
		"without an idle pause":     {protocol.OpPut, "s", `{"daily":{"status":{"last":{"n":2}}}}`, protocol.CodeRecipeInUse},
		"null for a paused queue":   {protocol.OpSet, "s", `{"idle":null}`, protocol.CodeRecipeInUse},
		"with all recipes":          {protocol.OpPut, "r", `{"ids":7,"mail":` + storedQueue + `,` + parts + `}`, protocol.CodeOK},
		"a merge":                   {protocol.OpSet, "r", `{"name":null,"ids":8,"mail":{"note":1},"parts":{"a":{}}}`, protocol.CodeOK},
		"an array for the root":     {protocol.OpSet, "", `[1]`, protocol.CodeOK},
		"the sequence's own path":   {protocol.OpPut, "r.ids", `null`, protocol.CodeOK},
		"the queue's own path":      {protocol.OpPut, "r.mail", `{}`, protocol.CodeOK},
		"inside the queue":          {protocol.OpPut, "r.mail.tasks", `{}`, protocol.CodeOK},
		"recipes that have no work": {protocol.OpPut, "s", `{"daily":{"status":{"last":{"n":2}}},"idle":{"paused":1}}`, protocol.CodeOK},
		"without a schedule":        {protocol.OpPut, "s", `{"idle":{"paused":1}}`, protocol.CodeRecipeInUse},
		"without its status":        {protocol.OpPut, "s", `{"daily":{"note":1},"idle":{"paused":1}}`, protocol.CodeRecipeInUse},
		"null for a schedule":       {protocol.OpSet, "s", `{"daily":null}`, protocol.CodeRecipeInUse},
		"a merge into a schedule":   {protocol.OpSet, "s", `{"daily":{"note":1}}`, protocol.CodeOK},
		"the schedule's own path":   {protocol.OpPut, "s.daily", `{}`, protocol.CodeOK},
		"without data beside parts": {protocol.OpPut, "p", `{"daily":{"paused":1},"sync":{"cursor":1}}`, protocol.CodeOK},
		"without a cursor":          {protocol.OpPut, "p", `{"daily":{"paused":1},"sync":{"note":1}}`, protocol.CodeRecipeInUse},
		"a child of another kind":   {protocol.OpPut, "o", `{"own":{"done":1}}`, protocol.CodeRecipeInUse},
		"a delete":                  {protocol.OpDelete, "r", `null`, protocol.CodeOK},
	} {
		t.Run(name, func(t *testing.T) {
			for level, want := range map[protocol.Level]protocol.Code{protocol.KeepLevel - 1: protocol.CodeOK, protocol.KeepLevel: c.want} {
				d := withRecipes(t, level)
				before := observable(d.State())
				answer, _ := d.try(writeText(t, c.kind, c.path, c.json))
				if answer.Code != want || want != protocol.CodeOK && !slices.Equal(before, observable(d.State())) {
					t.Errorf("level %d: got %v, want %v and no change after an error", level, answer.Code.Err(), want.Err())
				}
			}
		})
	}
}

func TestPutKeepsOrDeletesRecipesOnRequest(t *testing.T) {
	const mail, parts = `"mail":` + storedQueue, `"parts":{"a":{"ids":3}}`
	for name, c := range map[string]struct {
		keeps  protocol.Keep
		spares protocol.Spare
		// want is empty for a refusal.
		json, want string
	}{
		"undeclared keys":         {protocol.KeepRecipes, 0, `{"name":"new"}`, `{"ids":7,` + mail + `,"name":"new",` + parts + `}`},
		"zero fields":             {protocol.KeepRecipes, 0, `{"ids":0,"mail":null}`, `{"ids":7,` + mail + `,` + parts + `}`},
		"a higher number":         {protocol.KeepRecipes, 0, `{"ids":9,"mail":{}}`, `{"ids":9,` + mail + `,` + parts + `}`},
		"inside a field":          {protocol.KeepRecipes, 0, `{"parts":{"a":{"m":2},"b":1}}`, `{"ids":7,` + mail + `,"parts":{"a":{"ids":3,"m":2},"b":1}}`},
		"inside a removed entry":  {protocol.KeepRecipes, 0, `{"parts":{"b":1}}`, ``},
		"inside a cleared field":  {protocol.KeepRecipes, 0, `{"parts":null}`, ``},
		"other data at the queue": {protocol.KeepRecipes, 0, `{"mail":"text"}`, ``},
		"not an object":           {protocol.KeepRecipes, 0, `1`, ``},
		"an import":               {protocol.KeepNothing, 0, `{}`, `{}`},
		"a revert":                {0, protocol.SpareTemporary, `{}`, `{}`},
	} {
		t.Run(name, func(t *testing.T) {
			d := withRecipes(t, protocol.KeepLevel)
			before, put := d.State(), writeText(t, protocol.OpPut, "r", c.json)
			put.Keeps, put.Spares = c.keeps, c.spares
			write := protocol.Transaction{Operations: []protocol.Operation{put}}
			view := NewView(before.Tree)
			view.FollowRecipes(before)
			view.Apply(write)
			answer, _ := d.try(put)
			got, after := d.item("r").Value().String(), d.State()
			switch {
			case c.want == "":
				if answer.Code != protocol.CodeRecipeInUse || got != storedRecord {
					t.Errorf("got %s and %v, want a refusal", got, answer.Code.Err())
				}
			case got != c.want || view.Tree().Digest() != after.Tree.Digest():
				t.Errorf("got %s and %v, and the view has %v; want %s", got, answer.Code.Err(), view.Tree().Root().Value(), c.want)
			case c.keeps == protocol.KeepRecipes:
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
		keeps  protocol.Keep
		fields string
	}{
		"an undeclared queue":      {protocol.KeepRecipes, ``},
		"a nil field at the queue": {protocol.KeepRecipes, `"mail":null,`},
		"a collection":             {protocol.KeepObjects, ``},
		"all others":               {protocol.KeepOthers, ``},
	} {
		d := withRecipes(t, protocol.KeepLevel)
		d.must(set(t, "r.mail.tasks.k.value", fmt.Sprintf(`"%04000d"`, 0)))
		if c.keeps != protocol.KeepRecipes {
			d.must(set(t, "r.orders.o1", fmt.Sprintf(`"%04000d"`, 0)))
		}
		put := writeText(t, protocol.OpPut, "r", fmt.Sprintf(`{%s"text":"%02000d"}`, c.fields, 0))
		put.Keeps = c.keeps
		before := d.State()
		d.must(put)
		predicted, grown := before.MemoryDelta(protocol.Transaction{Operations: []protocol.Operation{put}}).Alone, d.State().Memory()-before.Memory()
		const rounding = 1 // tree.Internals.EstimateMemory rounds bytes/8 down, for the new item in the estimate and for the whole tree in Memory
		if grown <= 0 || predicted+rounding < grown {
			t.Errorf("%s: the state has grown by %d bytes, and the estimate is %d", name, grown, predicted)
		}
		// A full cluster must still accept a record that shrinks.
		put.Value, put.Omitted = parseValue(t, `{"other":1}`), []string{"text"}
		predicted = d.State().MemoryDelta(protocol.Transaction{Operations: []protocol.Operation{put}}).Alone
		if predicted > 0 {
			t.Errorf("%s: the estimate for a smaller record is %d", name, predicted)
		}
	}
}

func TestPutAroundRecipesPaysForEachChild(t *testing.T) {
	d := withRecipes(t, protocol.KeepLevel)
	members := map[string]tree.Value{}
	for i := range 100 {
		members[fmt.Sprint("k", i)] = tree.NullValue()
	}
	d.must(write(protocol.OpSet, tree.ObjectValue(members), "r"))
	put := writeText(t, protocol.OpPut, "r", `{}`)
	put.Keeps = protocol.KeepRecipes
	draft := d.State().draft()
	draft.cost.begin(MaxCost - 50*protocol.OperationCost)
	answer := draft.apply(&protocol.Transaction{Operations: []protocol.Operation{put}})
	if answer.Code != protocol.CodeTooLarge || draft.Tree().Digest() != d.State().Tree.Digest() {
		t.Errorf("got %v, want ErrTooLarge and no change", answer.Code.Err())
	}
}

func TestKeepsIsEncodedAndNeedsItsLevel(t *testing.T) {
	path := tree.Path{"a"}
	leave := protocol.Operation{Kind: protocol.OpOnLeave, Path: path, Leave: []protocol.Operation{{Kind: protocol.OpPut, Path: path, Keeps: protocol.KeepRecipes, Omitted: []string{"b"}}}}
	want := protocol.Transaction{
		Conditions: []protocol.Condition{{Kind: protocol.CondNoNewData, Path: path, Revision: 300}, {Kind: protocol.CondFieldsUnmodified, Path: path, Revision: 300, Stored: 1, Fields: []string{"b", "c"}}},
		Operations: []protocol.Operation{{Kind: protocol.OpReplace, Path: path, Keeps: protocol.KeepNothing}, leave},
	}
	mustBeGolden(t, "command_keeps.v1", transactionCommand(protocol.Header{Session: 4096, Sequence: 300, Floor: 299}, want))
	got, err := protocol.DecodeCommand(golden(t, "command_keeps.v1"))
	if err != nil || !reflect.DeepEqual(got.Transaction, want) {
		t.Errorf("read as %+v with error %v", got, err)
	}
	for _, o := range []protocol.Operation{{Kind: protocol.OpSet, Keeps: protocol.KeepRecipes}, {Kind: protocol.OpPut, Keeps: protocol.KeepOthers + 1}, {Kind: protocol.OpPut, Keeps: protocol.KeepRecipes, Spares: protocol.SpareTemporary}} {
		o.Path = path
		err = o.Validate()
		if !errors.Is(err, tree.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", o, err)
		}
	}
	var file bytes.Buffer
	err = Backup{Tree: tree.New(), Lives: []protocol.Operation{leave}}.Encode(&file)
	version := file.Bytes()[len(backupMagic)+1]
	backup, unreadable := DecodeBackup(&file)
	if err != nil || unreadable != nil || version != keepsBackupVersion || backup.Level() != protocol.KeepLevel {
		t.Errorf("the backup has version %d and level %d, with the errors %v and %v", version, backup.Level(), err, unreadable)
	}
}

func TestPutWritesAFieldBesideARecipe(t *testing.T) {
	const own = `"dead-at-1":"failed","paused":1,"tasks":{"k":{"value":1}}`
	const letters = `"dead-at-1":"r.mail.failed","failed":{"k":{"deliveries":1,"value":1}}`
	for name, c := range map[string]struct{ stored, written, want string }{
		"cleared beside an idle queue": {`{"a":1}`, `{}`, `{}`},
		"edited beside a pause":        {`{"a":1,"paused":1}`, `{"a":2}`, `{"a":2,"paused":1}`},
		"edited beside tasks":          {`{"a":1,"b":1,` + own + `}`, `{"a":2}`, `{"a":2,` + own + `}`},
		"cleared beside tasks":         {`{"a":1,` + own + `}`, `{}`, `{` + own + `}`},
		"cleared beside dead letters":  {`{"a":1,` + letters + `}`, `{}`, `{` + letters + `}`},
		"nil beside tasks":             {`{"a":1,` + own + `}`, `null`, `{` + own + `}`},
	} {
		t.Run(name, func(t *testing.T) {
			d := withRecipes(t, protocol.KeepLevel)
			d.must(writeText(t, protocol.OpPut, "r.mail", c.stored))
			put := writeText(t, protocol.OpPut, "r", `{"mail":`+c.written+`}`)
			put.Keeps = protocol.KeepObjects
			answer, _ := d.try(put)
			got := d.item("r", "mail").Value().String()
			if answer.Code != protocol.CodeOK || got != c.want {
				t.Errorf("got %s and %v, want %s", got, answer.Code.Err(), c.want)
			}
		})
	}
}

func TestPutClearsANestedFieldBesideARecipe(t *testing.T) {
	for _, written := range []string{`{"mail":{}}`, `{"mail":{"urgent":null}}`, `{"mail":{"urgent":{}}}`} {
		d := withRecipes(t, protocol.KeepLevel)
		d.must(set(t, "n.mail.urgent.a", `1`))
		put := writeText(t, protocol.OpPut, "n", written)
		put.Keeps = protocol.KeepObjects
		answer, _ := d.try(put)
		got := d.item("n", "mail", "urgent").Value().String()
		if answer.Code != protocol.CodeOK || got != storedQueue {
			t.Errorf("%s: got %s and %v, want %s", written, got, answer.Code.Err(), storedQueue)
		}
	}
}

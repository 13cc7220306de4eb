package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// letterParts expands the names in the JSON of a queue.
var letterParts = strings.NewReplacer(
	"AT_QUEUE", `"dead-at-1":"r.mail"`, "AT_ERRORS", `"dead-at-1":"r.mail.errors"`, "AT_LETTERS", `"dead-at-1":"r.mail.errors.letters"`,
	"OLD", `"j":{"deliveries":1,"value":1}`, "LETTER", `"k":{"deliveries":1,"queue":"r.mail"}`,
)

func TestDeadLettersWithinAQueueAreNotOverwritten(t *testing.T) {
	const (
		nested = `{AT_LETTERS,"errors":{"letters":{LETTER},"notify":1}}`
		edited = `{AT_LETTERS,"errors":{"letters":{LETTER},"notify":2}}`
		mixed  = `{AT_ERRORS,"errors":{LETTER,"notify":1,"to":{"deliveries":1}}}`
		direct = `{AT_QUEUE,LETTER,"notify":1}`
		typed  = protocol.KeepObjects
	)
	for name, c := range map[string]struct {
		kind  protocol.OperationKind
		keeps protocol.Keep
		// want is empty for a refusal.
		stored, mail, want string
	}{
		"an overwrite":             {protocol.OpPut, 0, nested, `{}`, ``},
		"null for their parent":    {protocol.OpSet, 0, nested, `{"errors":null}`, ``},
		"null for the letters":     {protocol.OpSet, 0, nested, `{"errors":{"letters":null}}`, ``},
		"null for one letter":      {protocol.OpSet, 0, nested, `{"errors":{"letters":{"k":null}}}`, ``},
		"a leaf for their parent":  {protocol.OpPut, typed, nested, `{"errors":1}`, ``},
		"a leaf for the letters":   {protocol.OpPut, typed, nested, `{"errors":{"letters":1}}`, ``},
		"data for one letter":      {protocol.OpPut, typed, nested, `{"errors":{"letters":{"k":{"a":1}}}}`, ``},
		"other letters":            {protocol.OpPut, typed, nested, `{"errors":{"letters":{OLD}}}`, ``},
		"a field beside them":      {protocol.OpPut, typed, nested, `{"errors":{"notify":2}}`, edited},
		"a nil field for them":     {protocol.OpPut, typed, nested, `{"errors":{"letters":null,"notify":2}}`, edited},
		"a field with all of them": {protocol.OpPut, typed, nested, `{"errors":{"letters":{LETTER},"notify":2}}`, edited},
		"a cleared field":          {protocol.OpPut, typed, nested, `{}`, `{AT_LETTERS,"errors":{"letters":{LETTER}}}`},
		"a nil field at the queue": {protocol.OpPut, typed, nested, `null`, `{AT_LETTERS,"errors":{"letters":{LETTER}}}`},
		"a merge beside them":      {protocol.OpSet, 0, nested, `{"errors":{"notify":2}}`, edited},
		"a copy of the queue":      {protocol.OpPut, 0, nested, edited, edited},

		"a copy with a purged letter":   {protocol.OpPut, 0, nested, `{AT_LETTERS,"errors":{"letters":{OLD,LETTER}}}`, ``},
		"a merge with a purged letter":  {protocol.OpSet, 0, nested, `{"errors":{"letters":{OLD}}}`, ``},
		"a field with a purged letter":  {protocol.OpPut, typed, nested, `{"errors":{"letters":{OLD,LETTER}}}`, ``},
		"a copy after all were purged":  {protocol.OpPut, 0, `{"paused":true}`, `{AT_ERRORS,"errors":{LETTER},"paused":true}`, ``},
		"a field after all were purged": {protocol.OpPut, typed, `{"paused":true}`, `{"errors":{"letters":{LETTER}}}`, ``},
		"a copy without the pointer":    {protocol.OpPut, 0, nested, `{"errors":{"letters":{LETTER}}}`, ``},
		"a pointer without letters":     {protocol.OpPut, 0, `{AT_QUEUE,"notify":1}`, `{"notify":2}`, `{"notify":2}`},
		"a pointer to elsewhere":        {protocol.OpPut, 0, `{"paused":true}`, `{"dead-at-1":"x","paused":true}`, `{"dead-at-1":"x","paused":true}`},
		"a field without one of two":    {protocol.OpPut, typed, `{AT_ERRORS,"errors":{OLD,LETTER}}`, `{"errors":{LETTER}}`, ``},

		"a field among them":         {protocol.OpPut, typed, mixed, `{"errors":{"notify":2}}`, `{AT_ERRORS,"errors":{LETTER,"notify":2}}`},
		"a cleared field among them": {protocol.OpPut, typed, mixed, `{}`, `{AT_ERRORS,"errors":{LETTER}}`},
		"a copy with other data":     {protocol.OpPut, 0, mixed, `{AT_ERRORS,"errors":{LETTER,"x":{"value":1}}}`, `{AT_ERRORS,"errors":{LETTER,"x":{"value":1}}}`},
		"a merge among them":         {protocol.OpSet, 0, mixed, `{"errors":{"to":null}}`, `{AT_ERRORS,"errors":{LETTER,"notify":1,"to":null}}`},

		"an overwrite at the queue's path":    {protocol.OpPut, 0, direct, `{"notify":2}`, ``},
		"a field at the queue's path":         {protocol.OpPut, typed, direct, `{"notify":2}`, `{AT_QUEUE,LETTER,"notify":2}`},
		"data that names another queue":       {protocol.OpPut, typed, direct, `{"retry":{"deliveries":3,"queue":"slow"}}`, `{AT_QUEUE,LETTER,"retry":{"deliveries":3,"queue":"slow"}}`},
		"a purged letter at the queue's path": {protocol.OpPut, 0, direct, `{AT_QUEUE,OLD,LETTER}`, ``},
	} {
		t.Run(name, func(t *testing.T) {
			d := withRecipes(t, protocol.KeepLevel)
			d.must(writeText(t, protocol.OpPut, "r.mail", letterParts.Replace(c.stored)))
			o := writeText(t, c.kind, "r", `{"ids":7,"parts":{"a":{"ids":3}},"mail":`+letterParts.Replace(c.mail)+`}`)
			o.Keeps = c.keeps
			answer, _ := d.try(o)
			text, code := c.want, protocol.CodeOK
			if text == "" {
				text, code = c.stored, protocol.CodeRecipeInUse
			}
			want, err := tree.ParseJSON([]byte(letterParts.Replace(text)))
			if err != nil {
				t.Fatal(err)
			}
			got := d.item("r", "mail").Value()
			if answer.Code != code || !got.Equal(want) {
				t.Errorf("got %s and %v, want %s and %v", got, answer.Code.Err(), want, code.Err())
			}
		})
	}
}

func TestAPutKeepsAPathWithOnlyLettersWhole(t *testing.T) {
	d := withRecipes(t, protocol.KeepLevel)
	d.must(writeText(t, protocol.OpPut, "r.mail", letterParts.Replace(`{AT_ERRORS}`)))
	const letters, puts = 2000, 100 // keeping each letter would exceed the work limit
	for i := range letters {
		d.must(writeText(t, protocol.OpPut, fmt.Sprint("r.mail.errors.k", i), `{"deliveries":1,"value":1}`))
	}
	o := writeText(t, protocol.OpPut, "r", `{"ids":7,"parts":{"a":{"ids":3}},"mail":{"notify":2}}`)
	o.Keeps = protocol.KeepObjects
	d.must(slices.Repeat([]protocol.Operation{o}, puts)...)
	got := d.item("r", "mail", "errors").Len()
	if got != letters {
		t.Errorf("%d letters are left, want %d", got, letters)
	}
}

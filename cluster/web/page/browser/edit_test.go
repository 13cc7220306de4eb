//go:build unix

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"example.com/gstate/tree"
)

// expand opens the form "add" or "edit", and waits until it shows a button.
func (v *view) expand(form string) {
	v.Helper()
	v.see("." + form + " summary")
	v.run(fmt.Sprintf(`{
		const details = document.querySelector('.%s');
		window.expanded = false;
		details.addEventListener('toggle', () => { expanded = true; }, { once: true });
	}`, form))
	v.click("." + form + " summary")
	v.await("expanded")
}

// enter replaces the text of a form's textarea.
func (v *view) enter(form, text string) {
	v.Helper()
	v.run(fmt.Sprintf(`void (document.querySelector('.%s textarea').value = %q)`, form, text))
}

// answer waits for a confirmation that contains the phrases, and presses its button "yes" or "no".
func (v *view) answer(button string, phrases ...string) {
	v.Helper()
	v.see("#confirm", phrases...)
	v.run(`{
		window.answered = false;
		document.querySelector('#confirm').addEventListener('close', () => { answered = true; }, { once: true });
	}`)
	v.click(`#confirm [value="` + button + `"]`)
	v.await("answered")
}

func TestAddingARecordKeepsTheCollection(t *testing.T) {
	node := embedWith(t, map[string]any{"tags": []any{"a"}, "count": 1})
	addUsers(t, node)
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=users")
	v.expand("add")
	before := node.Tree().Revision()
	for _, refused := range []struct{ key, value, reason string }{
		{"", `{"name": "Zoe"}`, "Enter the key"},
		{"zoe", `1}, {"remove": ["users"]`, "not valid JSON"},
		{"u000007", `{"name": "Zoe"}`, "exists"},
	} {
		v.run(fmt.Sprintf(`void (document.querySelector('.add input').value = %q)`, refused.key))
		v.enter("add", refused.value)
		v.click(".add .main")
		v.see(".add .outcome", refused.reason)
	}
	if after := node.Tree().Revision(); after != before {
		t.Fatalf("rejected input moved the revision from %d to %d", before, after)
	}

	v.fill(".add input", "<b>z.oe")
	v.enter("add", `{"id": 9007199254740993}`)
	v.expand("edit")
	v.see(".edit .note", "too large")
	v.await(`[...document.querySelectorAll('#item .main')].filter((button) => button.checkVisibility()).length === 1`)
	v.click(".add .main")
	v.see(".add .outcome", `Added users."<b>z.oe"`)
	wantStored(t, node, `{"id":9007199254740993}`, "users", "<b>z.oe")
	if got := stored(t, node, "users").Len(); got != records+1 {
		t.Errorf("users has %d records, want %d", got, records+1)
	}
	picture(t, v, "add")

	v.jump("tags")
	v.expand("add")
	v.push(".add", "Text")
	v.fill(".add textarea", "b\nc")
	v.click(".add .main")
	v.see(".add .outcome", "Added tags.1")
	wantStored(t, node, `["a","b\u000ac"]`, "tags")

	v.jump("count")
	v.await(`document.querySelector('.add').hidden`)
	v.said.check(t, "409")
}

func TestSaveAsksBeforeItRemovesChildren(t *testing.T) {
	const before = `{"a":{"b":1,"constructor":2},"list":[1,2]}`
	node := embedWith(t, map[string]any{"x": 0})
	url := serveWritable(t, node)
	v := openWindow(t, openBrowser(t), url)
	for n, test := range []struct {
		before, after string
		// removed is what the confirmation names, and is empty if the save must not ask.
		removed string
	}{
		{before, `{"zoe":1}`, "lacks x0.a, x0.list."},
		{before, `{"a":{"b":1},"list":[1,2]}`, "lacks x1.a.constructor."},
		{before, `{"a":{"b":1,"constructor":2},"list":[1]}`, "lacks x2.list.1."},
		{before, `{"a":null,"list":[1,2]}`, "lacks x3.a.b, x3.a.constructor."},
		{`[1,2,3,4,5,6,7]`, `"text"`, "x4.4 and 2 more"},
		{before, `{"a":{"b":5,"c":6,"constructor":2},"list":[2,1,0]}`, ""},
		{`{"b":{"_":"$bytes","base64":"aGk="},"f":1.0,"s":"text"}`, `{"b":1,"f":2,"s":""}`, ""},
	} {
		key := fmt.Sprint("x", n)
		put(t, url+"v1/state/"+key+"?merge=false", test.before)
		v.jump(key)
		v.expand("edit")
		v.enter("edit", test.after)
		v.click(".edit .main")
		if test.removed != "" {
			v.answer("no", test.removed)
			wantStored(t, node, test.before, key)
			v.click(".edit .main")
			v.answer("yes", test.removed)
		}
		v.see(".edit .outcome", "Saved")
		wantStored(t, node, test.after, key)
	}

	// The question is about the value that the draft began with, so a child that was added since must fail the save.
	must(node.Set(t.Context(), tree.Path{"x6", "new"}, true))
	v.see("#item pre", "new")
	v.click(".edit .main")
	v.see(".edit .outcome", "modified by another client")
	v.push(".edit", "Reload")
	v.push(".edit", "Remove")
	v.answer("yes", "Remove x6?", "4 descendants")
	v.see(".edit .outcome", "Removed")
	v.see("#item .facts", "does not exist")
	v.said.check(t, "409", "412")
}

func TestReloadAfterASaveHasTheSavedValue(t *testing.T) {
	inBothBrowsers(t, func(t *testing.T, open opener) {
		node := embedWith(t, map[string]any{"n": 1})
		v := open(serveWritable(t, node) + "#path=n")
		v.expand("edit")
		v.countRequests()
		v.run(`void (held = new Promise(() => {}))`) // the panel does not learn of the save
		v.enter("edit", "9007199254740993")
		v.push(".edit", "Save")
		v.see(".edit .outcome", "Saved")
		v.push(".edit", "Reload")
		v.await(`document.querySelector('.edit .outcome').textContent === ''`)
		if got := v.text(`document.querySelector('.edit textarea').value`); got != "9007199254740993" {
			t.Errorf("the form has %s after a reload", got)
		}
		v.said.check(t)
	})
}

func TestLargeItemIsEditedOnlyAfterItIsShown(t *testing.T) {
	node := embedWith(t, map[string]any{"numbers": make([]int, 3000)})
	addUsers(t, node)
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=numbers")
	v.expand("edit")
	v.see(".edit .note", "show all of it first")
	v.push("#item", "Show all")
	v.see(".edit textarea")
	v.enter("edit", `{"name": "Zoe"}`)
	v.click(".edit .main")
	v.see("#confirm", "Remove 3,000 items from numbers?")
	picture(t, v, "save-confirm")
	v.answer("yes", "numbers.0", "2,995 more")
	v.see(".edit .outcome", "Saved")

	v.jump("users")
	v.push("#item", "Show all")
	v.see("#item pre", "User 99999")
	v.expand("edit")
	v.see(".edit .note", "too large")
	v.await(`!document.querySelector('.edit .main').checkVisibility()`)
	v.push(".edit", "Remove")
	v.answer("no", "300,000 descendants")
	if got := stored(t, node, "users").Len(); got != records {
		t.Errorf("users has %d records, want %d", got, records)
	}
	v.said.check(t)
}

func TestLeavingADraftAsks(t *testing.T) {
	node := embedWith(t, map[string]any{"a": map[string]any{"n": 1}, "b": 2})
	v := openWindow(t, openBrowser(t), serveWritable(t, node)+"#path=b")
	v.awaitSelected("b", 2)
	v.push("#item", "Add to watch list")
	const (
		atA        = `location.hash === '#path=a' && document.querySelector('#item nav').textContent === 'roota' && document.querySelector('#tree [aria-selected]')?.dataset.key === 'a'`
		holdsClose = `!dispatchEvent(new Event('beforeunload', { cancelable: true }))`
	)
	for _, form := range []string{"edit", "add"} {
		v.jump("a")
		v.expand(form)
		v.await("!" + holdsClose)
		v.enter(form, "draft")
		v.await(holdsClose)
		kept := atA + ` && document.querySelector('.` + form + ` textarea').value === 'draft'`
		for _, leave := range []func(){
			func() { v.click(`#tree [data-key="b"] .row`) },
			func() { v.fill("#search input", "b\n") },
			func() { v.push("#item nav", "root") },
			func() { v.push("#watched", "b") },
			func() { v.run(`history.back()`) },
		} {
			leave()
			v.answer("no", "Discard your draft?")
			v.await(kept)
		}

		// None of these leaves the item.
		v.click(`#tree [data-key="a"] .row`)
		v.click("." + form + " summary")
		v.push(".top", "Recipes")
		v.run(`history.back()`)
		v.expand(form)
		must(node.Set(t.Context(), tree.Path{"a", form}, true))
		v.see("#item pre", form)
		v.await(kept + ` && !document.querySelector('#confirm').open`)

		v.click(`#tree [data-key="b"] .row`)
		v.answer("yes", "Discard your draft?")
		v.awaitSelected("b", 2)
	}

	v.expand("edit")
	v.enter("edit", "3")
	v.click(".edit .main")
	v.see(".edit .outcome", "Saved")
	v.jump("a") // what is saved is no draft
	v.said.check(t)
}

func TestTextIsShownAndEditedAsLines(t *testing.T) {
	node := embedWith(t, map[string]any{"other": 1})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	for n, test := range []struct{ text, shown, want string }{
		{"one\ntwo", "one\ntwo", "new\none\ntwo"},
		{"one\r\ntwo\r\n", "one\ntwo\n", "new\r\none\r\ntwo\r\n"},
		{"\n\tone \n\n", "\n\tone \n\n", "new\n\n\tone \n\n"},
		{"one\r\ntwo\nthree\rfour\r", "one\ntwo\nthree\\u000dfour\\u000d", "new\none\r\ntwo\nthree\rfour\r"},
		{"\ufeff\"a\\n\"\u00a0\x00\u2028␍\n", "\\ufeff\"a\\n\"\u00a0\\u0000\\u2028␍\n", "new\n\ufeff\"a\\n\"\u00a0\x00\u2028␍\n"},
		{"</pre><img src=x>\n<b>😀</b>\n", "</pre><img src=x>\n<b>😀</b>\n", "new\n</pre><img src=x>\n<b>😀</b>\n"},
	} {
		key := fmt.Sprint("text", n)
		must(node.Set(t.Context(), tree.Path{key}, test.text))
		v.jump(key)
		if got := v.text(`document.querySelector('#item pre').textContent`); got != test.shown {
			t.Errorf("%q is shown as %q, want %q", test.text, got, test.shown)
		}
		v.expand("edit")
		v.push(".edit", "JSON")
		v.push(".edit", "Text")
		v.run(`{ const area = document.querySelector('.edit textarea'); area.focus(); area.setSelectionRange(0, 0); }`)
		v.do(chromedp.KeyEvent("new" + kb.Enter))
		v.click(".edit .main")
		v.see(".edit .outcome", "Saved")
		if got := stored(t, node, key).Value().Str(); got != test.want {
			t.Errorf("%q was saved as %q, want %q", test.text, got, test.want)
		}
		v.awaitCount("#item img, #item pre b", 0)
		if n == 1 {
			picture(t, v, "edit-lines")
		}
	}

	// A textarea cannot hold this string, because it has both a carriage return and its symbol.
	must(node.Set(t.Context(), tree.Path{"both"}, "␍\r\n\n"))
	v.jump("both")
	v.expand("edit")
	v.push(".edit", "Text")
	v.see(".edit .field .note", "Only JSON")
	v.await(`document.querySelector('.edit textarea').value === '"␍\\r\\n\\n"'`)
	v.said.check(t)
}

func TestTextOfVeryManyLinesOpensAsJSON(t *testing.T) {
	node := embedWith(t, map[string]any{"short": strings.Repeat("\n", 64_999), "long": strings.Repeat("\n", 65_000)})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	for _, test := range []struct{ key, lines string }{{"short", "65000"}, {"long", "1"}} {
		v.jump(test.key)
		v.expand("edit")
		if got := v.text(`String(document.querySelector('.edit textarea').value.split('\n').length)`); got != test.lines {
			t.Errorf("the form has %s lines for %s, want %s", got, test.key, test.lines)
		}
	}
	v.push(".edit", "Text")
	v.await(`document.querySelector('.edit textarea').value === '\n'.repeat(65000)`)
	v.said.check(t)
}

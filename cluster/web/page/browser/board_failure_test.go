//go:build unix

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// openBoard starts the example board, and opens a window with its first card. It also returns instances 1 and 2.
func openBoard(t *testing.T) (v boardView, start func(int) boardInstance, others []boardInstance) {
	findBrowser(t)
	start = buildBoard(t)
	first, others := start(0), []boardInstance{start(1), start(2)}
	v = boardView{openWindow(t, openBrowser(t), first.url+"?name=Anna")}
	v.shows("output", "1 / 20")
	return v, start, others
}

// changeFirstCard changes the seeded card as Bert, and waits for the response.
func (v boardView) changeFirstCard(action string, version int, text, column string) {
	v.Helper()
	v.run(fmt.Sprintf(`window.changed = false; void fetch('/changes/' + crypto.randomUUID(), { method: 'PUT', body: JSON.stringify({
		action: %q, id: 'first', card: { version: %d, text: %q, column: %q, editor: 'Bert' },
	}) }).then((response) => { changed = response.ok })`, action, version, text, column))
	v.await(`changed`)
}

func TestBoardKeepsTheTextOfEveryRefusedCard(t *testing.T) {
	v, _, _ := openBoard(t)
	v.add(3, "First")
	v.add(3, "Second")
	texts := []string{"One", "Two", "<b>Three"}
	for _, text := range texts {
		v.submit(3, text)
	}
	v.see("[role=alert]", "that column is full")
	v.add(1, "Accepted")
	for _, text := range texts {
		v.see("[role=alert]", "“"+text+"”: Not saved: that column is full")
	}
	picture(t, v.view, "board-refused")
	v.await(`!dispatchEvent(new Event('beforeunload', { cancelable: true }))`)

	v.run(having("#notices div", "Two") + `.querySelector('[value=edit]').click()`)
	v.do(chromedp.SetValue(chromedp.CSS("#editor select"), "Doing"))
	v.click("[value=save]")
	v.shows(cardAt(2, 1)+" p", "Two")
	v.awaitCount("#notices div", 2)
	v.doubleClick("#notices div:last-child [value=dismiss]", "true") // the other notice moves under the pointer
	v.awaitCount("#notices div", 1)
	v.push("#notices", "Dismiss")
	v.await(`dispatchEvent(new Event('beforeunload', { cancelable: true }))`)
	v.said.check(t, "Failed to load resource")
}

func TestBoardKeepsARefusedEditAfterAnotherSave(t *testing.T) {
	v, _, _ := openBoard(t)
	v.click(cardAt(1, 1))
	v.changeFirstCard("save", 1, "Theirs", "To do")
	v.run(`{ const form = document.querySelector('#editor'); form.text.value = 'Mine'; for (const value of ['save', 'cancel']) form.querySelector('[value=' + value + ']').click() }`)
	v.see("[role=alert]", "“Mine”: Not saved")
	v.add(2, "Other")
	v.await(`!document.body.innerText.includes('Saving')`)
	v.see("[role=alert]", "“Mine”: Not saved")
	v.push("#notices", "Edit")
	v.see("#editor", "Theirs")
	v.click("[value=save]")
	v.shows("article p", "Mine|Other")
}

func TestBoardEditorShowsTheOtherTextAndSavesAfterAConflict(t *testing.T) {
	v, _, _ := openBoard(t)
	saveInVain := func() {
		t.Helper()
		v.click("[value=save]")
		v.see("#editor [role=alert]", "somebody else has changed")
	}
	v.click(cardAt(1, 1))
	v.fill("#editor input", "Mine")
	for i, text := range []string{"<b>Theirs", "Theirs again"} { // each change that Save would replace is refused once
		v.changeFirstCard("save", i+1, text, "Doing")
		v.see("#editor", "Bert", text)
		saveInVain()
	}
	picture(t, v.view, "board-conflict")
	v.await(`!document.activeElement.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter', repeat: true, cancelable: true }))`)
	v.click("[value=save]")
	v.shows(cardAt(2, 1)+" p", "Mine") // Anna has not chosen a column, so Bert's move stays
	v.await(`!document.querySelector('dialog').open`)

	v.click(cardAt(2, 1))
	v.fill("#editor input", "Still needed")
	v.changeFirstCard("delete", 4, "", "")
	v.see("#editor", "has been deleted")
	saveInVain()
	v.click("[value=save]")
	v.shows(cardAt(2, 1)+" p", "Still needed")
	v.said.check(t, "Failed to load resource")
}

func TestBoardKeepsTextThatWasNeverSubmitted(t *testing.T) {
	v, _, _ := openBoard(t)
	v.click(cardAt(1, 1))
	long := strings.Repeat("x", 201)
	v.run(`document.querySelector('#editor input').select(); document.execCommand('insertText', false, '` + long + `')`) // as a paste does
	v.await(`((input) => input.value.length === 201 && !input.checkValidity())(document.querySelector('#editor input'))`)
	v.press(kb.Escape)
	v.see("#notices", long)

	v.fill("section input", "Half a thought")
	v.changeFirstCard("delete-board", 0, "", "")
	v.see("#notices", "Half a thought", "the board was deleted")
}

func TestBoardSaysThatItIsUnavailableOnlyWhileItIs(t *testing.T) {
	v, start, others := openBoard(t)
	for _, instance := range others {
		_ = instance.Kill()
		_ = instance.wait()
	}
	texts := []string{"One", "Two", "Three"}
	for _, text := range texts {
		v.submit(2, text)
	}
	for _, text := range texts {
		v.see("[role=alert]", "“"+text+"”: The board is unavailable")
	}
	picture(t, v.view, "board-unavailable")
	v.run(`{ const real = Date.now; Date.now = () => real() + 5 * 60_000 }`) // a long outage
	start(1)
	v.shows("output", "1 / 20|3 / 3")
	v.awaitCount("#notices div", 0)

	// The page must give up before the cluster forgets the change's key.
	v.run(`window.fetch = () => Promise.reject(new TypeError())`)
	v.submit(1, "Four")
	v.run(`{ const real = Date.now; Date.now = () => real() + 31 * 60_000 }`)
	v.see("#notices", "“Four”: There was no response")
	v.said.check(t, "Failed to load resource")
}

//go:build unix

package browser

import (
	"fmt"
	"testing"
)

func TestHistoryIsPagedAndFollowsChanges(t *testing.T) {
	browser, url := openBrowser(t), openNode(t)
	for age := 1; age <= 52; age++ {
		set(t, url, fmt.Sprintf(`{"users": {"anna": {"age": %d}}}`, age))
	}
	v := openWindow(t, browser, url+"#path=users.anna")
	v.await(`document.querySelector('#item pre')?.textContent.includes('52')`)
	const panel = "#item details:has(.history) "
	shows := func(first string, entries int) {
		t.Helper()
		v.await(fmt.Sprintf(`document.querySelector('.history li')?.textContent.replace(document.querySelector('.history .note')?.textContent, '') === %q && document.querySelectorAll('.history li').length === %d`, first, entries))
	}
	v.click(panel + "summary")
	shows("revision 52 writeusers.anna.age 51 52", 50)
	set(t, url, `{"users": {"anna": {"town": "<b>Ulm</b>"}}}`)
	const newest = `revision 53 writeusers.anna.town  "<b>Ulm</b>"`
	shows(newest, 50)
	picture(t, v, "history")
	v.click(panel + "button:last-child")
	shows("revision 3 writeusers.anna.age 2 3", 3)
	v.await(`document.querySelector('` + panel + `button:last-child').disabled`)
	v.click(panel + "button:first-child")
	shows(newest, 50)
	v.said.check(t)
}

func TestRevertButtonAsksAndUndoesAChange(t *testing.T) {
	browser, url := openBrowser(t), openNode(t, "--page", "write")
	set(t, url, `{"users": {"anna": {"age": 41}}}`)
	set(t, url, `{"users": {"anna": {"age": 0, "town": "Ulm"}}}`)
	v := openWindow(t, browser, url+"#path=users.anna")
	v.await(`document.querySelector('#item pre')?.textContent.includes('Ulm')`)
	v.click("#item details:has(.history) summary")
	v.await(`document.querySelector('.history .note')?.textContent.endsWith(' by a') && Date.now() - new Date(document.querySelector('.history time').dateTime) < 600000`)
	revert := func(answer string) {
		t.Helper()
		v.text(`String(window.asked = '', window.confirm = (question) => { asked = question; return ` + answer + `; })`)
		v.click(".history li:first-child button")
		v.await(`asked.includes('to revision 1?') && asked.includes('users.anna.age: 0 → 41') && asked.includes('"Ulm" → removed')`)
	}
	revert("false")
	revert("true")
	v.await(`document.querySelector('#item details:has(.history) [role=status]').textContent === 'Reverted at revision 3.'`)
	v.await(`document.querySelector('#item pre').textContent.replace(/\s/g, '') === '{"age":41}' && document.querySelectorAll('.history li').length === 3`)
	picture(t, v, "revert")
	v.said.check(t)
}

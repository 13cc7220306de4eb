//go:build unix

package browser

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// freeOffset returns a PORT_OFFSET at which the ports of an example are free, and below the ephemeral ones.
func freeOffset(t *testing.T) int {
search:
	for range 100 {
		offset := 10000 + rand.IntN(10000)
		for _, port := range []int{7001, 7002, 7003, 8001, 8002, 8003} {
			listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", offset+port))
			if err != nil {
				continue search
			}
			listener.Close()
		}
		return offset
	}
	t.Fatal("found no free ports")
	return 0
}

// boardInstance is a process of the example board.
type boardInstance struct {
	*os.Process
	url  string
	wait func() error
}

// buildBoard returns a function that starts instance 0, 1 or 2 of one cluster, and waits until it listens.
func buildBoard(t *testing.T) func(int) boardInstance {
	dir := t.TempDir()
	program := filepath.Join(binaries, "board") // go build leaves an earlier test's program alone
	output, err := exec.Command("go", "-C", "../../../..", "build", "-o", program, "./cmd/node/examples/board").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	offset := freeOffset(t)
	return func(i int) boardInstance {
		command := exec.Command(program, "abc"[i:i+1])
		command.Env, command.Stderr = append(os.Environ(), "TMPDIR="+dir, fmt.Sprint("PORT_OFFSET=", offset)), t.Output()
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		address, wait := fmt.Sprint("127.0.0.1:", offset+8001+i), sync.OnceValue(command.Wait)
		t.Cleanup(func() { _ = command.Process.Kill(); _ = wait() })
		for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			if conn, err := net.Dial("tcp", address); err == nil {
				conn.Close()
				return boardInstance{command.Process, "http://" + address, wait}
			} else if time.Since(began) > time.Minute {
				t.Fatal(err)
			}
		}
	}
}

// boardView is a window with the board. Columns and cards are numbered from 1.
type boardView struct{ *view }

func cardAt(column, n int) string {
	return fmt.Sprintf("section:nth-child(%d) article:nth-child(%d)", column, n)
}

// shows waits until the texts of the selected elements, joined by "|", begin with text.
func (v boardView) shows(selector, text string) {
	v.Helper()
	v.await(fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent).join('|').startsWith(%q)`, selector, text))
}

// submit enters a new card, and does not wait for the result.
func (v boardView) submit(column int, text string) {
	v.Helper()
	v.run(fmt.Sprintf(`{ const form = document.querySelector('section:nth-child(%d) form'); form.text.value = %q; form.requestSubmit() }`, column, text))
}

func (v boardView) add(column int, text string) {
	v.Helper()
	v.submit(column, text)
	v.shows(fmt.Sprintf("section:nth-child(%d) article:last-child p", column), text)
}

// drag drops a card at the top of a column.
func (v boardView) drag(card string, column int) {
	v.Helper()
	v.run(fmt.Sprintf(`document.querySelector(%q).dispatchEvent(new DragEvent('dragstart'));
		document.querySelector('section:nth-child(%d)').dispatchEvent(new DragEvent('drop'))`, card, column))
}

func (v boardView) save(text string) {
	v.Helper()
	v.do(chromedp.SetValue(chromedp.CSS("#editor input"), text))
	v.click("[value=save]")
}

func TestBoardExampleStaysLiveThroughAKill(t *testing.T) {
	findBrowser(t)
	start := buildBoard(t)
	a, b, c := start(0), start(1), start(2)
	browser := openBrowser(t)
	if err := chromedp.Do(browser); err != nil { // the windows share one browser
		t.Fatal(err)
	}
	anna := boardView{openWindow(t, browser, a.url+"?name=Anna")}
	bert := boardView{openWindow(t, browser, b.url+"?name=Bert")}
	cleo := boardView{openWindow(t, browser, c.url+"?name=Cleo")}
	all := []boardView{anna, bert, cleo}
	allShow := func(selector, text string) {
		t.Helper()
		for _, v := range all {
			v.shows(selector, text)
		}
	}
	allShow("#viewers span", "Anna|Bert|Cleo")
	allShow("output", "1 / 20")

	anna.click(cardAt(1, 1))
	bert.click(cardAt(1, 1))
	bert.save("Escape <b> in comments")
	allShow("article p", "Escape <b> in comments")
	anna.save("A stale edit")
	anna.shows("#editor p", "Not saved: somebody else has changed")
	anna.click("[value=cancel]")

	for column, texts := range [][]string{
		{"Write the release notes", "Export invoices as CSV", "Add a dark theme"},
		{"Sign in with a passkey", "Retry failed webhooks", "Speed up the search"},
		{"Rotate the certificates"},
		{"Deploy to three zones", "Schedule nightly backups"},
	} {
		for i, text := range texts {
			all[(column+i)%3].add(column+1, text)
		}
	}
	cleo.drag(cardAt(1, 1), 2)
	cleo.see("#notices", "Not saved: that column is full")
	cleo.push("#notices", "Dismiss")
	cleo.drag(cardAt(1, 1), 4)
	allShow("section:nth-child(4) article p", "Escape <b> in comments|Deploy to three zones|Schedule nightly backups")
	if *screenshots != "" {
		picture(t, anna.view, "board")
		bert.do(chromedp.EmulateViewport(1160, 452, chromedp.EmulateScale(1.5)))
		shot, err := chromedp.Run(bert.tab, chromedp.FullScreenshot(100))
		if err == nil {
			err = os.WriteFile(filepath.Join(*screenshots, "board.png"), shot, 0o644) // the README's picture
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	// Anna's next change is applied, but her page gets no response until her instance has been killed.
	anna.run(`{ const real = fetch; window.responses = []; window.fetch = async (...request) => {
		const response = await real(...request);
		if (request[1].method === 'PUT' && response.ok && responses.push(response) === 1) await new Promise((_, reject) => { window.lose = reject });
		return response;
	} }`)
	anna.add(1, "Once")
	anna.await(`responses.length === 1`)
	_ = a.Kill()
	_ = a.wait()
	anna.run(`lose()`)
	anna.await(`responses.length === 2 && /instance [bc]/.test(document.querySelector('#status').textContent)`)
	anna.add(3, "After the kill")
	allShow("output", "4 / 20|3 / 3|2 / 2|3 / 50")
	allShow("#viewers span, #toggle", "Anna|Bert|Cleo|Delete board")

	// The killed instance returns, and another stops gracefully although it has an open stream.
	start(0)
	_ = c.Signal(syscall.SIGTERM)
	if err := c.wait(); err != nil {
		t.Errorf("stopping an instance: %v", err)
	}
	cleo.add(1, "After the deploy")
	allShow("output", "5 / 20")
	bert.do(chromedp.Navigate(b.url + "/config"))
	anna.shows("#viewers span, #toggle", "Anna|Cleo|Delete board")
	bert.run(`history.back()`)
	anna.shows("#viewers span", "Anna|Bert|Cleo")
	anna.run(`window.confirm = () => true; document.querySelector('#toggle').click()`)
	cleo.shows("#toggle", "Create board")
	cleo.click("#toggle")
	anna.shows("#toggle, output", "Delete board|0 / 20")
	for _, v := range all {
		v.said.check(t, "Failed to load resource")
	}
}

func TestBoardExampleIsNotLiveWithoutAQuorum(t *testing.T) {
	v, start, others := openBoard(t)
	v.run(`{ const real = fetch; window.statuses = []; window.fetch = async (...request) => {
		const response = await real(...request);
		if (response.url.includes('/live?')) statuses.push(response.status);
		return response;
	} }`)
	for _, instance := range others {
		_ = instance.Kill()
		_ = instance.wait()
	}
	v.await(`statuses.length > 0`) // the page has tried the other instances, and is back at the first
	got := v.text(`statuses[0] + ' ' + document.querySelector('#status').textContent`)
	if got != "503 Reconnecting…" {
		t.Fatalf("without a quorum, the stream's status and the page's are %s", got)
	}
	start(1)
	v.shows("#status", "Live on instance")
}

func TestDelayedSaveLeavesAnotherEditorAlone(t *testing.T) {
	v, _, _ := openBoard(t)
	v.add(2, "Other")
	v.run(`{ const real = fetch; window.fetch = async (...request) => {
		if (request[1].method !== 'PUT') return real(...request);
		const refusal = await new Promise((resolve) => { window.release = resolve });
		return refusal ? new Response(refusal, { status: 409 }) : real(request[0], { ...request[1], signal: undefined });
	} }`)
	for _, test := range []struct{ text, refusal, notice string }{
		{"Refused", "that column is full", "“Refused”: Not saved: that column is full"},
		{"Delayed", "", ""},
	} {
		v.click(cardAt(1, 1))
		v.save(test.text)
		v.await(`document.querySelector('#editor input').disabled`)
		v.click("[value=cancel]")
		v.click(cardAt(2, 1))
		v.do(chromedp.SetValue(chromedp.CSS("#editor input"), "Draft"))
		v.run(fmt.Sprintf(`release(%q)`, test.refusal))
		v.await(fmt.Sprintf(`(document.querySelector('#notices p')?.textContent ?? '') === %q`, test.notice))
		got := v.text(`((form) => [form.parentElement.open, form.text.disabled, form.text.value, form.querySelector('p').textContent].join())(document.querySelector('#editor'))`)
		if got != "true,false,Draft," {
			t.Fatalf("after the save of %q, the other editor's open, disabled, text and notice are %s", test.text, got)
		}
		v.click("[value=cancel]")
		v.run(`document.querySelector('[value=dismiss]')?.click()`)
	}
	v.shows("article p", "Delayed|Other")
	v.said.check(t, "Failed to load resource")
}

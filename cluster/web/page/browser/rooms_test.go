//go:build unix

package browser

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// roomsStage is the example liveapp with a window in which anna has signed in.
type roomsStage struct {
	roomsView
	node    *cluster.Node
	server  *httptest.Server
	browser opener
	// status, unless it is 0, is the response to every write.
	status atomic.Int32
}

func openRooms(t *testing.T) *roomsStage {
	browser := openBrowser(t)
	check(chromedp.Do(browser))
	s := &roomsStage{node: embed(t, cluster.Config{Dev: true}), browser: func(url string) *view { return openWindow(t, browser, url) }}
	app := roomsApp(s.node)
	s.server = serveUntilEnd(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := int(s.status.Load())
		if status != 0 && r.Method != http.MethodGet {
			w.WriteHeader(status)
			return
		}
		app.ServeHTTP(w, r)
	}))
	s.roomsView = roomsView{s.browser(s.server.URL)}
	s.fill("#sign-in [name=password]", "secret")
	s.fill("#sign-in [name=user]", "anna\n")
	s.see("#state", "live")
	return s
}

// putRooms stores n rooms, each older than the one before. Their topics are the first member's name and a number.
func (s *roomsStage) putRooms(n int, users ...string) {
	members := map[string]bool{}
	for _, user := range users {
		members[user] = true
	}
	for i := range n {
		topic := fmt.Sprint(users[0], i)
		must(s.node.Put(s.Context(), tree.Path{"rooms", topic}, map[string]any{"topic": topic, "created": time.Now().Add(-time.Duration(i) * time.Hour), "members": members}))
	}
}

// wantFields compares the texts of all fields that have one, joined by "|".
func (v roomsView) wantFields(want string) {
	v.Helper()
	got := v.text(`[...document.querySelectorAll('input')].map((e) => e.value).filter(Boolean).join('|')`)
	if got != want {
		v.Fatalf("the fields contain %q, want %q", got, want)
	}
}

func TestRoomsForgetAUserWhoSignsOut(t *testing.T) {
	s := openRooms(t)
	s.fill("#create input", "lunch\n")
	s.see("#rooms li", "lunch")
	s.fill("#create input", "a draft")
	s.push("body", "Sign out")
	s.await(`!/anna|lunch|Saving/.test(document.querySelector('main').textContent)`)
	s.wantFields("")
	s.await(`!document.querySelector('#sign-in').checkValidity()`)
	picture(t, s.view, "rooms-signed-out")
}

func TestRoomsKeepADraftOnlyForItsAuthorWhenTheSessionEnds(t *testing.T) {
	s := openRooms(t)
	s.fill("#create input", "a draft")
	for _, next := range []struct{ user, draft string }{{"anna", "a draft"}, {"bert", ""}} {
		must(s.node.Delete(t.Context(), tree.Path{"sessions"}))
		s.see("#sign-in output", "session has ended")
		s.await(`!document.querySelector('#create').checkVisibility()`)
		s.signIn(next.user)
		s.see("#user", next.user)
		s.wantFields(next.draft)
	}
}

func TestRoomsSayWhoIsSignedInAndLabelEveryField(t *testing.T) {
	s := openRooms(t)
	unlabeled := s.text(`[...document.querySelectorAll('input')].filter((e) => !e.labels[0]?.textContent.trim()).map((e) => e.name).join()`)
	if unlabeled != "" {
		t.Errorf("these fields have no label: %s", unlabeled)
	}
	s.do(chromedp.Reload())
	s.see("form", "Signed in as anna")
}

func TestRoomsBeginAtTheNewestAfterAChangeOfUser(t *testing.T) {
	s := openRooms(t)
	s.putRooms(22, "anna")
	s.putRooms(2, "bert")
	s.see("#count", "22")
	s.click("#next")
	s.awaitCount("#rooms > li", 2)
	roomsView{s.browser(s.server.URL)}.signIn("bert")
	s.see("#rooms li", "bert0")
	s.lists("bert0|bert1")
}

func TestRoomsLeaveAPageThatHasBecomeEmpty(t *testing.T) {
	s := openRooms(t)
	s.putRooms(21, "anna")
	s.see("#count", "21")
	s.click("#next")
	s.awaitCount("#rooms > li", 1)
	must(s.node.Delete(t.Context(), tree.Path{"rooms", "anna20"}))
	s.awaitCount("#rooms > li", 20)
}

func TestRoomsLetAMemberAddAndRemoveMembers(t *testing.T) {
	const name = "<img src=x> a/b?c#%41"
	s := openRooms(t)
	s.putRooms(1, "anna", "bert", "cleo")
	s.push("#rooms", "Add a member")
	s.fill("#add input", name)
	s.putRooms(1, "dora", "anna") // a new rendering must keep the draft, its room and the focus
	s.lists("anna0|dora0")
	picture(t, s.view, "rooms")
	s.press("\r")
	s.see("#rooms li", "anna0", name)
	s.see("#add output", "Saved.")
	wantStored(t, s.node, "true", "rooms", "anna0", "members", name)
	s.checkHarmless()

	s.fill("#add input", "_\n")
	s.see("#add output", "not accepted")
	s.wantFields("_")

	// The second click lands on the button of the next member.
	s.doubleClick(`[aria-label="Remove bert from anna0"]`, `document.querySelector('#remove output').value === 'Saved.'`)
	s.click(fmt.Sprintf(`[aria-label=%q]`, "Remove "+name+" from anna0"))
	s.await(`!document.querySelector('#rooms').textContent.includes('img')`)
	s.see("#remove output", "Saved.")
	wantStored(t, s.node, `{"anna":true,"cleo":true}`, "rooms", "anna0", "members")

	s.click(`[aria-label="Remove anna from anna0"]`)
	s.lists("dora0")
	s.fill("#add input", "emil\n")
	s.see("#add output", "not a member")
	s.wantFields("emil")
	s.said.check(t, "Failed to load resource")
}

func TestRoomsExplainAFailureAndKeepTheText(t *testing.T) {
	s := openRooms(t)
	s.fill("#create input", "lunch")
	for _, failure := range []struct {
		status int32
		text   string
	}{{400, "not accepted"}, {503, "may or may not"}, {401, "not signed in"}, {0, "may or may not"}} {
		s.status.Store(failure.status)
		if failure.status == 0 {
			kill(s.server)
		}
		s.click("#create button")
		s.await(`!document.body.innerText.includes('Saving')`)
		got := s.text(`document.body.innerText`)
		if !strings.Contains(got, failure.text) {
			t.Errorf("status %d: want %q on the page, got:\n%s", failure.status, failure.text, got)
		}
		s.wantFields("lunch")
	}
}

func TestRoomsCreateOneRoomForARepeatedSubmission(t *testing.T) {
	s := openRooms(t)
	s.run(`{ const real = fetch, held = new Promise((resolve) => { window.release = resolve }); window.posts = 0; window.fetch = async (...request) => {
		if (request[1].method === 'POST') { posts++; await held; }
		return real(...request);
	} }`)
	s.fill("#create input", "lunch")
	s.doubleClick("#create button", "true")
	s.fill("#create input", "lunch\n")
	s.fill("#create input", "the next topic")
	posts := s.text(`String(posts)`)
	if posts != "1" {
		t.Fatalf("the page has sent %s requests", posts)
	}
	s.run(`release()`)
	s.see("#create output", "Saved.")
	s.lists("lunch")
	s.wantFields("the next topic")
}

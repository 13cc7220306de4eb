package rooms

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

func TestManualHasTheTestedCode(t *testing.T) {
	read := func(file string) string {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	sources := map[string]string{"go": read("app.go"), "js": indexPage}
	blocks := regexp.MustCompile("(?s)```(go|js)\n(.*?)```").FindAllStringSubmatch(read("../../../../../docs/live-applications.md"), -1)
	if len(blocks) == 0 {
		t.Fatal("the manual shows no code")
	}
	for _, block := range blocks {
		if !strings.Contains(sources[block[1]], block[2]) {
			t.Errorf("this code of the manual is not tested:\n%s", block[2])
		}
	}
}

// visitor is a browser that sends its requests to one node.
type visitor struct {
	t       *testing.T
	app     http.Handler
	cookies []*http.Cookie
}

func visit(t *testing.T, c *clustertest.Cluster, id string) *visitor {
	verify := func(r *http.Request) (string, bool) {
		return r.PostFormValue("user"), r.PostFormValue("password") == "secret"
	}
	return &visitor{t: t, app: NewHandler(c.Node(id), verify)}
}

func (v *visitor) request(ctx context.Context, line, form string) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	r := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, cookie := range v.cookies {
		r.AddCookie(cookie)
	}
	return r
}

// send checks the status of a request such as "POST /rooms".
func (v *visitor) send(want int, line, form string) {
	v.t.Helper()
	w := httptest.NewRecorder()
	v.app.ServeHTTP(w, v.request(v.t.Context(), line, form))
	if w.Code != want {
		v.t.Fatalf("%s: status %d, want %d: %s", line, w.Code, want, w.Body)
	}
	for _, cookie := range w.Result().Cookies() { // all have one name, so the last counts
		v.cookies = nil
		if cookie.MaxAge >= 0 {
			v.cookies = []*http.Cookie{cookie}
		}
	}
}

func (v *visitor) signIn(user string) *visitor {
	v.t.Helper()
	v.send(200, "POST /session", "password=secret&user="+url.QueryEscape(user))
	return v
}

// watch opens the feed. The returned function closes it, and returns all that it has sent.
func (v *visitor) watch() func() string {
	ctx, cancel := context.WithCancel(v.t.Context())
	r, w, done := v.request(ctx, "GET /live?delta=false", ""), httptest.NewRecorder(), make(chan struct{})
	go func() {
		defer close(done)
		v.app.ServeHTTP(w, r)
	}()
	time.Sleep(time.Second) // virtual time
	return func() string {
		cancel()
		<-done
		return w.Body.String()
	}
}

// page is the result of the feed.
type page struct {
	Count int
	Rooms []struct {
		Key   string
		Value room
	}
}

// pagesOf returns the results of all events in a stream.
func pagesOf(t *testing.T, stream string) (pages []page) {
	for line := range strings.Lines(stream) {
		data, ok := strings.CutPrefix(line, "data: ")
		if !ok {
			continue
		}
		var event struct{ Result *page }
		err := json.Unmarshal([]byte(data), &event)
		if err != nil {
			t.Fatal(err)
		}
		if event.Result != nil {
			pages = append(pages, *event.Result)
		}
	}
	return pages
}

func TestUserGetsARoomOnlyWhileAMember(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const name = "bert = true or members.anna"
		anna, bert := visit(t, c, "a").signIn("anna"), visit(t, c, "b").signIn(name)
		anna.send(200, "POST /rooms", "topic=lunch")
		key := pagesOf(t, anna.watch()())[0].Rooms[0].Key
		member := " /rooms/" + key + "/members/" + url.PathEscape(name)
		stop := bert.watch()
		anna.send(200, "POST /rooms", "topic=private")
		bert.send(403, "PUT"+member, "")
		bert.send(403, "PUT /rooms/missing/members/bert", "")
		anna.send(200, "PUT"+member, "")
		c.Advance(time.Second)
		anna.send(200, "DELETE"+member, "")
		bert.send(403, "PUT"+member, "")
		c.Advance(time.Second)

		stream := stop()
		var got []string
		for _, page := range pagesOf(t, stream) {
			text := fmt.Sprint(page.Count)
			for _, row := range page.Rooms {
				text += " " + row.Value.Topic
			}
			got = append(got, text)
		}
		want := []string{"0", "1 lunch", "0"}
		if !slices.Equal(got, want) {
			t.Errorf("the feed has sent %q, want %q", got, want)
		}
	})
}

func TestRemovedMemberCannotWriteThroughALaggingNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		lagging := c.Followers()[0]
		anna, bert := visit(t, c, c.Leader()).signIn("anna"), visit(t, c, lagging).signIn("bert")
		anna.send(200, "POST /rooms", "topic=lunch")
		members := " /rooms/" + pagesOf(t, anna.watch()())[0].Rooms[0].Key + "/members/"
		anna.send(200, "PUT"+members+"bert", "")
		c.Advance(time.Second)
		c.Lag(lagging, 100*time.Millisecond)
		anna.send(200, "DELETE"+members+"bert", "")
		bert.send(403, "PUT"+members+"cleo", "")
	})
}

func TestStreamEndsWithItsSession(t *testing.T) {
	for name, end := range map[string]func(*visitor){
		"sign-out":     func(v *visitor) { v.send(200, "DELETE /session", "") },
		"another user": func(v *visitor) { v.signIn("bert") },
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				v := visit(t, c, "a")
				v.send(401, "GET /live", "")
				v.send(401, "POST /session", "user=anna&password=guess")
				v.send(401, "POST /rooms", "topic=lunch")
				stop := v.signIn("anna").watch()
				end(v)
				c.Advance(10 * time.Second)
				if stream := stop(); !strings.Contains(stream, "event: error") || !strings.Contains(stream, "unauthenticated") {
					t.Errorf("the stream has not ended:\n%s", stream)
				}
			})
		})
	}
}

// A refused page keeps trying, and can reach an instance that has missed the sign-out.
func TestRowsDoNotReturnAfterASignOut(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		anna, isolated := visit(t, c, c.Leader()).signIn("anna"), c.Followers()[0]
		anna.send(200, "POST /rooms", "topic=lunch")
		c.Advance(time.Second)
		c.Partition(isolated)
		anna.send(200, "DELETE /session", "")
		anna.app = visit(t, c, isolated).app
		stream := anna.watch()()
		if strings.Contains(stream, "lunch") || !strings.Contains(stream, "unauthenticated") {
			t.Errorf("want a refusal, got:\n%s", stream)
		}
	})
}

func TestSessionEndsAtItsStoredTimeAlthoughItsItemRemains(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		v, node := visit(t, c, "a").signIn("anna"), c.Node("a")
		stored := app{sessions: cluster.NewMap[session](node, tree.Path{"sessions"})}.session(v.cookies[0].Value)
		_, err := stored.Put(t.Context(), session{User: "anna", Expires: time.Now().Add(10 * time.Second)}) // the TTL stays
		if err != nil {
			t.Fatal(err)
		}
		stop := v.watch()
		v.send(200, "POST /rooms", "topic=lunch")
		v.send(400, "GET /live?after=damaged", "")
		c.Advance(15 * time.Second)
		v.send(401, "POST /rooms", "topic=late")
		stream := stop()
		if !strings.Contains(stream, "lunch") || !strings.Contains(stream, "unauthenticated") {
			t.Errorf("want a stream that has the room and then ends, got:\n%s", stream)
		}
	})
}

func TestNodeThatHasNotCaughtUpDoesNotDenyASession(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		c.Kill(id)
		cookies := visit(t, c, c.Leader()).signIn("anna").cookies
		c.Partition(id)
		c.Restart(id)
		anna := visit(t, c, id)
		anna.cookies = cookies
		anna.send(503, "GET /live", "")
		anna.send(503, "POST /rooms", "topic=lunch")
		c.Heal()
		c.Advance(30 * time.Second)
		if stream := anna.watch()(); !strings.Contains(stream, `"reset":true`) {
			t.Errorf("the node has caught up, and sends:\n%s", stream)
		}
	})
}

package web_test

import (
	"bufio"
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// eventSource implements a browser's EventSource (HTML standard, section 9.2, Server-sent events).
type eventSource struct {
	client *http.Client
	target string
	// lastID is sent with each request but the first.
	lastID string
}

// message is an event that an eventSource dispatches.
type message struct{ name, data, lastID string }

// receive connects and dispatches messages until take returns false or the stream ends.
func (s *eventSource) receive(t *testing.T, take func(message) bool) {
	t.Helper()
	header := http.Header{"Accept": {"text/event-stream"}}
	if s.lastID != "" {
		header.Set("Last-Event-ID", s.lastID)
	}
	w := watch(t, s.client, s.target, header)
	defer w.response.Body.Close()
	if got := w.response.Header.Get("Content-Type"); w.response.StatusCode != http.StatusOK || got != "text/event-stream" {
		t.Fatalf("the connection fails for good: %s, %s", w.response.Status, got)
	}
	var name string
	var data []string
	id := s.lastID
	for line, err := readStreamLine(w.lines); err == nil; line, err = readStreamLine(w.lines) {
		if line == "" {
			s.lastID = id
			m := message{cmp.Or(name, "message"), strings.Join(data, "\n"), id}
			dispatched := len(data) > 0
			name, data = "", nil
			if dispatched && !take(m) {
				return
			}
			continue
		}
		field, value, _ := strings.Cut(line, ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			name = value
		case "data":
			data = append(data, value)
		case "id":
			if !strings.Contains(value, "\x00") {
				id = value
			}
		}
	}
}

// readStreamLine reads a line that ends with CR, LF or CRLF.
func readStreamLine(r *bufio.Reader) (string, error) {
	var line []byte
	for {
		c, err := r.ReadByte()
		switch {
		case err != nil:
			return "", err
		case c == '\r':
			if next, err := r.Peek(1); err == nil && next[0] == '\n' {
				_, err = r.Discard(1)
				return string(line), err
			}
			return string(line), nil
		case c == '\n':
			return string(line), nil
		}
		line = append(line, c)
	}
}

// TestAnEventSourceThatConnectsAgainMissesNothing disconnects after every message, while writers store
// strings that are hard to frame.
func TestAnEventSourceThatConnectsAgainMissesNothing(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		source := &eventSource{
			client: serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})}),
			target: "/v1/watch?path=users.anna.age&every=true&progress=1s",
		}
		written := []any{41, "a\nb", "\r", "\r\ndata: x\r\n\r\n", "\ufeff", "\x00", "\u2028\u2029", "id: 1\n\n", ": comment", "event: error"}
		var seen []string
		for round := range written {
			if round > 0 {
				apply(t, node, cluster.Set(tree.Path{"beside"}, round))
				apply(t, node, cluster.Set(age, written[round]))
			}
			source.receive(t, func(m message) bool {
				if m.name != "message" {
					return true // an event without a result, whose ID still counts
				}
				got := decode[struct {
					Revision uint64
					Result   any
					Exists   bool
					Synced   bool
					Reasons  []string
				}](t, m.data)
				if fmt.Sprint(got.Revision) != m.lastID {
					t.Errorf("revision %d with id %s", got.Revision, m.lastID)
				}
				seen = append(seen, fmt.Sprint(got.Result))
				return false
			})
		}
		var want []string
		for _, value := range written {
			want = append(want, fmt.Sprint(value))
		}
		if !slices.Equal(seen, want) {
			t.Errorf("got  %q\nwant %q", seen, want)
		}
	})
}

// TestAWatchWhoseLinksBlowUpReportsWhyItEnds expects an error event, without which the client would just
// reconnect.
func TestAWatchWhoseLinksBlowUpReportsWhyItEnds(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		const width = 150
		var whole, links []cluster.Op
		for i := range width {
			path := tree.Path{"m", fmt.Sprint(i)}
			whole = append(whole, cluster.Set(path, 1))
			links = append(links, cluster.Set(path, tree.LinkValue(tree.Path{"m"})))
		}
		decide := func(operations []cluster.Op) {
			if _, err := node.Decide(t.Context(), cluster.Transaction{Then: operations}); err != nil {
				t.Fatal(err)
			}
		}
		decide(whole)
		source := &eventSource{
			client: serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})}),
			target: "/v1/watch?path=m&query=%7B%22_%22:%7B%22_%22:%7B%22_%22:1%7D%7D%7D",
		}
		var names []string
		var last message
		source.receive(t, func(m message) bool {
			if len(names) == 0 {
				decide(links)
			}
			names, last = append(names, m.name), m
			return true
		})
		if !slices.Equal(names, []string{"message", "error"}) {
			t.Fatalf("the stream had %q", names)
		}
		if got := decode[problem](t, last.data); got.Code != "too_large" || got.Path != "m" || !strings.HasPrefix(last.lastID, "4-") {
			t.Errorf("%+v with id %s", got, last.lastID)
		}
		exchange{request: "GET " + source.target, header: from(4), status: 413, code: "too_large", says: "exceeds the work limit of 1048576 items"}.
			check(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
	})
}

func TestAnEventSourceGetsAResetFromARecreatedCluster(t *testing.T) {
	const target = "/v1/watch?path=users.anna.age&every=true"
	first := func(t *testing.T, node web.Backend, target, lastID string) (got message) {
		source := &eventSource{client: serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})}), target: target, lastID: lastID}
		source.receive(t, func(m message) bool { got = m; return false })
		return got
	}
	var id string
	onReal(t, func(t *testing.T, node web.Backend) {
		w := watch(t, serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})}), target, http.Header{"Accept": {"text/event-stream"}})
		if event := w.frame(); !strings.HasPrefix(event, "id: 3\n") {
			t.Errorf("the event is %q", event)
		}
		id = strings.TrimSpace(strings.TrimPrefix(w.frame(), "id: "))
		w.response.Body.Close()
		if got := first(t, node, target, id); got.name != "synced" {
			t.Errorf("the same cluster sends %+v", got)
		}
	})
	onReal(t, func(t *testing.T, node web.Backend) { // it has reached the same revision
		// An id of an earlier release has no identity, and is recognized only if it is ahead.
		for _, got := range []message{first(t, node, target, id), first(t, node, target+"&since="+id, ""), first(t, node, target, "1000")} {
			if !strings.Contains(got.data, `"result":41`) || !strings.Contains(got.data, `"reset":true`) {
				t.Errorf("after %s the new cluster sends %+v", id, got)
			}
		}
	})
}

func TestEventSourcesGetDifferentReconnectionTimes(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		client, times := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})}), make(map[int]bool)
		for range 20 {
			w := watch(t, client, "/v1/watch?path=users.anna.age", http.Header{"Accept": {"text/event-stream"}})
			w.frame() // the event
			w.frame() // its position
			var milliseconds int
			if _, err := fmt.Sscanf(w.frame(), "retry: %d\n", &milliseconds); err != nil || milliseconds < 2000 || milliseconds >= 5000 {
				t.Fatalf("the reconnection time is %d ms: %v", milliseconds, err)
			}
			times[milliseconds] = true
			w.disconnect()
		}
		if len(times) < 10 {
			t.Errorf("20 streams have only the times %v", times)
		}
	})
}

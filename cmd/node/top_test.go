package main

import (
	"bytes"
	"context"
	"io"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// clientOf returns a client of the clustertest nodes with the given IDs.
func clientOf(nodes *clustertest.Cluster, ids ...string) *client {
	c := &client{timeout: 10 * time.Second, http: &http.Client{Transport: roundTripper(func(r *http.Request) (*http.Response, error) {
		return handlerTransport(web.Handler(nodes.Node(r.URL.Host), web.Config{}).ServeHTTP).RoundTrip(r)
	})}}
	for _, id := range ids {
		c.bases = append(c.bases, "http://"+id)
	}
	return c
}

// In one 10 s interval, one node gets 20 writes and another gets 10. The second is then
// partitioned.
func TestTopShowsRatesBetweenSamples(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, followers := c.Leader(), c.Followers()
		next, stop := iter.Pull(clientOf(c, append(followers, leader)...).samples(t.Context(), 10*time.Second))
		defer stop()
		var view topView
		look := func() map[string][]string {
			taken, _ := next()
			view.next(taken)
			shown := make(map[string][]string)
			for _, r := range view.rows(80, 24, taken.at) {
				if cells := strings.Fields(r.text); len(cells) > 0 {
					shown[cells[0]] = cells[1:]
				}
			}
			return shown
		}
		expect := func(shown map[string][]string, row string, want ...string) {
			t.Helper()
			if got := shown[row]; len(got) < len(want) || strings.Join(got[:len(want)], " ") != strings.Join(want, " ") {
				t.Errorf("%s is %q, want %q first", row, got, want)
			}
		}
		shown := look()
		expect(shown, leader, "leader", "yes", "0", "-", "-")
		if title := view.title(); !strings.HasPrefix(title, "leader "+leader+", term ") {
			t.Errorf("the title is %s", title)
		}
		expect(shown, followers[0], "follower", "yes", "0", "-", "-")
		for n := range 30 {
			if _, err := c.Node(followers[min(n/20, 1)]).Set(t.Context(), tree.Path{"busy", "x"}, n); err != nil {
				t.Fatal(err)
			}
		}
		shown = look()
		expect(shown, followers[0], "follower", "yes", "0", "2")
		expect(shown, followers[1], "follower", "yes", "0", "1")
		expect(shown, "queue", "3")
		expect(shown, "commit", "3")
		expect(shown, "busy", "1")
		c.Partition(followers[1])
		shown = look()
		expect(shown, followers[0], "follower", "yes", "0", "0")
		expect(shown, followers[1], "unreachable", "-")
		c.Heal()
		c.Advance(10 * time.Second)
		expect(look(), followers[1], "follower", "yes", "0", "0")
	})
}

func TestTopIsDrawnInPlace(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, interrupt := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer interrupt()
		screen, out := drawnIn(40, 4)
		if err := liveTop(clientOf(c, "a").samples(ctx, time.Second), screen); err != nil {
			t.Error(err)
		}
		if text := out.String(); strings.Count(text, "leader a, term") != 2 || !strings.Contains(text, "\r\x1b[3A") || !strings.HasSuffix(text, wrapOn+showCursor) {
			t.Errorf("the terminal was told %q", text)
		}
	})
}

// top must also work if the node serves only the health poll.
func TestTopIsPrintedOnceWhereNoTerminalIs(t *testing.T) {
	node := script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/survey" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		io.Copy(w, bytes.NewReader([]byte(`{"members":[{"id":"a","voter":true,"role":"leader","term":2,"ready":true,"revision":3,"items":9},{"id":"b","error":"gone"}]}`)))
	})
	got := runProgram(t.Context(), "", "top", "--every", "100ms", "--addr", node.url)
	if got.code != exitOK || !strings.HasPrefix(got.stdout, "leader a, term 2, revision 3, 9 items\n\nMEMBER  ROLE") || strings.Count(got.stdout, "MEMBER") != 1 {
		t.Errorf("%+v", got)
	}
	runProgram(t.Context(), "", "top", "--addr", closedPortURL(t)).check(t, exitUnavailable, "", "is a node running at that address?")
}

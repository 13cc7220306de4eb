package commands

import (
	"context"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// clientOf returns a client of the clustertest nodes with the given IDs.
func clientOf(c *clustertest.Cluster, ids ...string) *client.Client {
	nodes, _ := client.New(client.Config{Addresses: ids, Timeout: 10 * time.Second, Transport: fakehttp.Handler(func(w http.ResponseWriter, r *http.Request) {
		web.Handler(c.Node(r.URL.Host), web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r)
	})})
	return nodes
}

// In one 10 s interval, one node gets 20 writes and another gets 10. The second is then
// partitioned.
func TestTopShowsRatesBetweenSamples(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, followers := c.Leader(), c.Followers()
		next, stop := iter.Pull(samples(t.Context(), clientOf(c, append(followers, leader)...), 10*time.Second))
		defer stop()
		var view topView
		look := func() map[string][]string {
			taken, _ := next()
			view.next(taken)
			shown := make(map[string][]string)
			for _, r := range view.Rows(80, 24, taken.at) {
				if cells := strings.Fields(r.Text); len(cells) > 0 && shown[cells[0]] == nil { // a member is also a caller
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
		if err := liveTop(samples(ctx, clientOf(c, "a"), time.Second), screen, defaultTopRows); err != nil {
			t.Error(err)
		}
		if text := out.String(); strings.Count(text, "leader a, term") != 2 || !strings.Contains(text, "\r\x1b[3A") || !strings.HasSuffix(text, term.WrapOn+term.ShowCursor) {
			t.Errorf("the terminal received %q", text)
		}
	})
}

package history

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// shortHistory makes the age limit remove the files of changes that are still recent.
func shortHistory(cfg *cluster.Config) { cfg.HistoryAge = 3 * time.Second }

// withReleases runs test on one node whose released changes are in files, and on one that has had to rescue them.
func withReleases(t *testing.T, test func(*testing.T, *clustertest.Cluster)) {
	t.Run("stored", func(t *testing.T) { clustertest.Run(t, 1, test) })
	t.Run("rescued", func(t *testing.T) { clustertest.Run(t, 1, test, shortHistory) })
}

// outgrow writes until all earlier changes may leave memory, and waits for the age limit of shortHistory.
func outgrow(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	writeNoise(t, c.Node("a"), 3000)
	c.Advance(10 * time.Second)
}

func TestReactionResumesFromReleasedChanges(t *testing.T) {
	withReleases(t, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		reaction, err := recipe.NewReaction(node, tree.Path{"reaction"}, tree.Subtree(scenarios.OrdersPath), recipe.ReactionConfig{})
		if err != nil {
			t.Fatal(err)
		}
		run := func() (revisions []uint64) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			_ = reaction.OnLeader(ctx, func(_ context.Context, change recipe.Change) error {
				if revisions = append(revisions, change.Revision); change.Reset {
					t.Errorf("the reaction got a reset at revision %d", change.Revision)
				}
				return nil
			})
			return revisions
		}
		run()
		_, orders := scenarios.WriteOrders(t, node)
		outgrow(t, c)
		wantReleased(t, node, orders[4])
		if got := run(); !slices.Equal(got, orders) {
			t.Errorf("the reaction handled the revisions %v, want %v", got, orders)
		}
	})
}

// A sequence has the time of its revision, which a handler reads from the history.
func TestCouchSequenceOutlastsARelease(t *testing.T) {
	withReleases(t, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		type page struct {
			Results []struct{ ID string }
			Last    string `json:"last_seq"`
		}
		call := func(method, target string) (p page) {
			response := httptest.NewRecorder()
			couch.Handler(node, couch.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader("{}")))
			if err := json.Unmarshal(response.Body.Bytes(), &p); err != nil || response.Code >= http.StatusMultipleChoices {
				t.Fatalf("%s %s: %d %s", method, target, response.Code, response.Body)
			}
			return p
		}
		call(http.MethodPut, "/db/first")
		since := "/db/_changes?since=" + url.QueryEscape(call(http.MethodGet, "/db/_changes").Last)
		call(http.MethodPut, "/db/second")
		want, revision := call(http.MethodGet, since), node.Tree().Revision()
		outgrow(t, c)
		wantReleased(t, node, revision)
		if got := call(http.MethodGet, since); len(got.Results) != 1 || got.Results[0].ID != "second" || got.Last != want.Last {
			t.Errorf("the feed has %+v, want %+v", got, want)
		}
	})
}

func TestCompactionDiscardsReleasedChanges(t *testing.T) {
	withReleases(t, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		_, orders := scenarios.WriteOrders(t, node)
		outgrow(t, c)
		wantReleased(t, node, orders[4])
		if err := node.CompactHistory(t.Context(), orders[2]); err != nil {
			t.Fatal(err)
		}
		for range 2 { // before and after the store has dropped them
			if _, err := node.TreeAt(t.Context(), orders[1]); !errors.Is(err, cluster.ErrCompacted) {
				t.Errorf("reading a compacted revision: %v", err)
			}
			var listed []uint64
			for change, err := range node.History(t.Context(), scenarios.OrdersPath, 0) {
				if listed = append(listed, change.Revision); err != nil {
					t.Fatal(err)
				}
			}
			if want := []uint64{orders[4], orders[3]}; !slices.Equal(listed, want) {
				t.Errorf("the history lists %v, want %v", listed, want)
			}
			scenarios.ExpectOrders(t, node, orders[2], orders[3:])
			c.Advance(2 * time.Second)
		}
	})
}

// wantReleased checks that the changes up to revision have left the node's memory.
func wantReleased(t *testing.T, node *cluster.Node, revision uint64) {
	t.Helper()
	if released := scenarios.Inside(node).ReleasedRevision(); released < revision {
		t.Fatalf("released only up to revision %d, want %d", released, revision)
	}
}

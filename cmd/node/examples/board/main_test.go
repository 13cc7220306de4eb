package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

func put(node *cluster.Node, key string, c change) (status int) {
	body, _ := json.Marshal(c)
	response := httptest.NewRecorder()
	newBoard(context.Background(), node).handler(nil).ServeHTTP(response, httptest.NewRequest("PUT", "/changes/"+key, bytes.NewReader(body)))
	return response.Code
}

func save(id string, version int, column, before string) change {
	return change{Action: "save", ID: id, Card: card{Text: id, Column: column, Version: version}, Before: before}
}

func order(t *testing.T, c *clustertest.Cluster) (ids string) {
	t.Helper()
	found, err := newBoard(t.Context(), c.Node("a")).cards.FindFrom(c.Converged(), cluster.Search{OrderBy: "rank"})
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range found.Entries {
		ids += entry.Key
	}
	return ids
}

func TestChangesThroughAlternatingInstances(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		for i, step := range []struct {
			key    string
			change change
			status int
			order  string
		}{
			{"create", change{Action: "create-board"}, 204, ""},
			{"add-x", save("x", 0, "Doing", ""), 204, "x"},
			{"add-y", save("y", 0, "Doing", "x"), 204, "yx"},
			{"add-z", save("z", 0, "Doing", "x"), 204, "yzx"},
			{"overfill", save("w", 0, "Doing", ""), 409, "yzx"},
			{"reorder", save("y", 1, "Doing", ""), 204, "zxy"},
			{"reorder", save("y", 1, "Doing", ""), 204, "zxy"},
			{"stale", save("y", 1, "Doing", "z"), 409, "zxy"},
			{"delete", change{Action: "delete", ID: "x", Card: card{Version: 1}}, 204, "zy"},
			{"add-x", save("x", 0, "Doing", ""), 204, "zy"},
			{"edit-deleted", save("x", 1, "Doing", ""), 409, "zy"},
			{"bad-column", save("w", 0, "Later", ""), 400, "zy"},
			{"bad-id", save("_", 0, "Doing", ""), 400, "zy"},
			{"delete-board", change{Action: "delete-board"}, 204, ""},
			{"late", save("w", 0, "Doing", ""), 404, ""},
		} {
			status := put(c.Node(c.IDs()[i%3]), step.key, step.change)
			if got := order(t, c); status != step.status || got != step.order {
				t.Errorf("%s: status %d and cards %q, want %d and %q", step.key, status, got, step.status, step.order)
			}
		}
	})
}

func TestNineUsersCannotOverfillAColumn(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		put(c.Node("a"), "create", change{Action: "create-board"})
		c.Converged()
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		var users sync.WaitGroup
		var refused atomic.Int32
		for i := range 9 {
			node, id := c.Node(c.IDs()[i%3]), fmt.Sprint(i)
			users.Go(func() {
				if put(node, id, save(id, 0, "Doing", "")) == http.StatusConflict {
					refused.Add(1)
				}
			})
		}
		users.Wait()
		if got := order(t, c); len(got) != 3 || refused.Load() != 6 {
			t.Errorf("the column has the cards %q, and %d were refused", got, refused.Load())
		}
	})
}

func TestStreamEndsOnAPartitionedInstance(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		b, response := newBoard(t.Context(), c.Node(id)), httptest.NewRecorder()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var stream sync.WaitGroup
		stream.Go(func() {
			b.handler(nil).ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/live?tab=1&name=Anna", nil))
		})
		c.Advance(time.Second)
		if err := b.seed(ctx); err != nil {
			t.Error(err)
		}
		c.Advance(time.Second)
		c.Partition(id)
		stream.Wait()
		for _, want := range []string{`"board":null`, `"data":"Anna"`, "drag this card"} {
			if ctx.Err() != nil || !strings.Contains(response.Body.String(), want) {
				t.Errorf("want a stream that has %s and ends, got %v after %s", want, ctx.Err(), response.Body)
			}
		}
	})
}

func TestViewerReturnsAfterAPartition(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id, leader := c.Followers()[0], c.Node(c.Leader())
		b := newBoard(t.Context(), c.Node(id))
		ctx, cancel := context.WithCancel(t.Context())
		var viewer sync.WaitGroup
		viewer.Go(func() { _ = b.listViewer(ctx, "1", "Anna") })
		for i, step := range []func(){func() {}, func() { c.Partition(id) }, c.Heal, cancel} {
			step()
			c.Advance(2 * viewerTTL)
			if _, listed := leader.Tree().Get(viewersPath.Child("1")); listed != (i%2 == 0) {
				t.Errorf("step %d: listed is %t", i, listed)
			}
		}
		cancel()
		viewer.Wait()
	})
}

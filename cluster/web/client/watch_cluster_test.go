package client

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// breaking returns a client whose streams break, even in the middle of an event. Each stream lasts
// a few bytes longer than the previous one.
func breaking(nodes *clustertest.Cluster) (c *Client, streams *int) {
	streams = new(int)
	return &Client{route: &route{probed: true}, bases: []string{"http://a", "http://b"}, timeout: time.Minute, http: &http.Client{Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		response, err := fakehttp.Handler(web.Handler(nodes.Node(r.URL.Host), web.Config{Authorize: policy.Everyone}).ServeHTTP).RoundTrip(r)
		if err != nil {
			return nil, err
		}
		*streams++
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(response.Body, int64(300+7**streams)), response.Body}
		return response, nil
	})}}, streams
}

// The watch keeps switching nodes during concurrent writes.
func TestWatchOfEveryChangeNeitherLosesNorRepeatsOne(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		const changes = 200
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() {
			for n := range changes {
				for _, path := range []tree.Path{{"n"}, {"beside"}} {
					if _, err := c.Node("a").Set(t.Context(), path, n); err != nil {
						t.Error(err)
					}
				}
				time.Sleep(time.Duration(n%7) * 10 * time.Millisecond)
			}
		})
		watching, streams := breaking(c)
		next := int64(-1) // the item does not exist at first
		for event, err := range watching.Watch(t.Context(), tree.Path{"n"}, EveryChange(), Since(0)) {
			if err != nil {
				t.Fatal(err)
			}
			value, err := tree.ParseJSON(event.Result)
			if next++; err != nil || value.Int() != next || event.Reset {
				t.Fatalf("revision %d: %s, reset %v, want %d, error %v", event.Revision, event.Result, event.Reset, next, err)
			}
			if next == changes-1 {
				break
			}
		}
		if *streams < 10 {
			t.Errorf("only %d streams", *streams)
		}
	})
}

// A node in dev mode is a new cluster at each start, and may have fewer, as many or more revisions.
func TestWatchResetsWhenTheClusterIsRecreated(t *testing.T) {
	for _, options := range [][]Option{nil, {EveryChange()}, {Since(1)}} {
		synctest.Test(t, func(t *testing.T) {
			var node *cluster.Node
			restart := func(value string, revisions int) {
				if node != nil {
					node.Close()
				}
				var err error
				if node, err = cluster.Open(t.Context(), cluster.Config{Dev: true}); err != nil {
					t.Fatal(err)
				}
				for n := range revisions {
					if _, err := node.Put(t.Context(), tree.Path{"k"}, value+strings.Repeat("?", revisions-n-1)); err != nil {
						t.Fatal(err)
					}
				}
			}
			restart("first", 2)
			defer func() { node.Close() }()
			watching := &Client{route: &route{probed: true}, bases: []string{"http://n"}, timeout: time.Minute, http: &http.Client{Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				return fakehttp.Handler(web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP).RoundTrip(r)
			})}}
			starts := []struct {
				value     string
				revisions int
			}{{"first", 2}, {"as many", 2}, {"more", 5}, {"fewer", 1}, {"fewer", 1}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			n := 0
			for event, err := range watching.Watch(ctx, tree.Path{"k"}, options...) {
				if want := starts[n]; err != nil || string(event.Result) != strconv.Quote(want.value) || event.Revision != uint64(want.revisions) || event.Reset != (n > 0) {
					t.Fatalf("after start %d: %s at revision %d, reset %v, error %v; want %v", n, event.Result, event.Revision, event.Reset, err, want)
				}
				if status, err := watching.Status(ctx); err != nil || status.Identity == "" || status.Identity != node.Identity() {
					t.Errorf("the status has the identity %q, want %q; error %v", status.Identity, node.Identity(), err)
				}
				if n++; n == len(starts) {
					break
				}
				restart(starts[n].value, starts[n].revisions)
			}
		})
	}
}

// The watch keeps switching nodes, and no event has a result by which to recognize a repetition.
func TestWatchOfChildrenNeitherLosesNorRepeatsOne(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		const children = 20
		for n := range children {
			if _, err := c.Node("a").Set(t.Context(), tree.Path{"apps", strconv.Itoa(n)}, n); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		watching, streams := breaking(c)
		next := 0
		for event, err := range watching.Watch(ctx, tree.Path{"apps"}, OnlyChildren(), EveryChange(), Since(0)) {
			if err != nil || len(event.Children) != 1 || string(event.Children[0].Value) != strconv.Itoa(next) {
				t.Fatalf("want child %d: %+v, %v", next, event, err)
			}
			if next++; next == children {
				break
			}
		}
		if *streams < 3 {
			t.Errorf("only %d streams", *streams)
		}
	})
}

func TestWatchWithoutResultsNeitherLosesNorRepeatsAnEvent(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		var revisions []uint64
		for n := range 20 {
			revision, err := c.Node("a").Set(t.Context(), tree.Path{"n"}, n)
			if err != nil {
				t.Fatal(err)
			}
			revisions = append(revisions, revision)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		for _, parameter := range []string{"only-changes", "only-revisions"} {
			watching, _ := breaking(c)
			rest := revisions
			for event, err := range watching.Watch(ctx, tree.Path{"n"}, Param(parameter, "true"), EveryChange(), Since(0)) {
				if err != nil || event.Revision != rest[0] {
					t.Fatalf("%s: want revision %d: %+v, %v", parameter, rest[0], event, err)
				}
				if rest = rest[1:]; len(rest) == 0 {
					break
				}
			}
		}
	})
}

func TestResetWithoutChildrenIsDelivered(t *testing.T) {
	var at position
	for i, e := range []api.Event{
		{Revision: 1, Exists: true, Children: []api.ChildChange{{Key: "a"}}},
		{Revision: 2, Exists: true, Reset: true},
	} {
		if !at.advance(event{Event: e}) {
			t.Errorf("event %d is dropped", i)
		}
	}
}

package web_test

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// listChanges are writes that shift all rows of a list. Each puts one row at the top.
var listChanges = []struct {
	name, query string
	// moves reports that the row comes from the bottom.
	moves bool
}{
	{"new row", `rows[order rank] {text}`, false},
	{"new row in a full page", `rows[order rank limit 4000] {text}`, false},
	{"last row moves", `rows[order rank] {text}`, true},
}

// followList opens streams of a list of 5,000 rows. It returns a function that puts a row at the top, and waits for each stream's patch.
func followList(t testing.TB, query string, moves bool, streams int) (change func()) {
	const length = 5000
	node, err := cluster.Open(t.Context(), cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	row := func(key, rank int) map[string]any {
		return map[string]any{"rank": rank, "text": fmt.Sprint("row ", key)}
	}
	rows := map[string]any{}
	for i := range length {
		rows[fmt.Sprint("k", i)] = row(i, i)
	}
	_, err = node.Put(t.Context(), tree.Path{"rows"}, rows)
	if err != nil {
		t.Fatal(err)
	}
	feed := web.Feed(node, web.FeedConfig{Views: asView(selecting("anna", queryOf(t, query), nil)), MaxCallerWatches: streams})
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	readers := make([]*bufio.Reader, streams)
	for i := range readers {
		response, _ := fakehttp.Handler(feed.ServeHTTP).RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		t.Cleanup(func() { response.Body.Close() })
		readers[i] = bufio.NewReader(response.Body)
	}
	expect := func(want string) {
		for _, r := range readers {
			var line string
			for err == nil && !strings.HasPrefix(line, "data: ") {
				line, err = r.ReadString('\n')
			}
			if err != nil || !strings.Contains(line, want) {
				t.Fatalf("got %.200q, %v, want %s", line, err, want)
			}
		}
	}
	expect(`"reset":true`)
	rank := 0
	return func() {
		rank--
		key := rank
		if moves {
			key = length - 1 - (-rank-1)%length
		}
		_, err = node.Put(ctx, tree.Path{"rows", fmt.Sprint("k", key)}, row(key, rank))
		expect(`"patch":[{"op":"add","path":"/only/0","value":{"text":"row `)
	}
}

func TestRowAtTheTopOfAFeedCostsOnlyThatRow(t *testing.T) {
	for _, c := range listChanges {
		t.Run(c.name, func(t *testing.T) {
			change := followList(t, c.query, c.moves, 1)
			change()
			const writes, limit = 10, 500_000 // all rows take 8 MB
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range writes {
				change()
			}
			runtime.ReadMemStats(&after)
			each := (after.TotalAlloc - before.TotalAlloc) / writes
			if each > limit {
				t.Errorf("a write and its event allocate %d bytes, want at most %d", each, limit)
			}
		})
	}
}

// BenchmarkFeedRowAtTheTop measures one write and its event, on one stream and on 11. A tenth of the difference is the cost of a stream.
func BenchmarkFeedRowAtTheTop(b *testing.B) {
	for _, c := range listChanges {
		for _, streams := range []int{1, 11} {
			b.Run(fmt.Sprintf("%s/streams=%d", c.name, streams), func(b *testing.B) {
				change := followList(b, c.query, c.moves, streams)
				b.ReportAllocs()
				for b.Loop() {
					change()
				}
			})
		}
	}
}

package web_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func bytesAllocated(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// hashingWriter is a response writer that keeps only a checksum of the body.
type hashingWriter struct {
	*httptest.ResponseRecorder
	sum    hash.Hash
	length int
	frames chan struct{} // receives the end of each event
}

func newHashingWriter() *hashingWriter {
	return &hashingWriter{ResponseRecorder: httptest.NewRecorder(), sum: sha256.New(), frames: make(chan struct{}, 1)}
}

func (w *hashingWriter) Write(piece []byte) (int, error) {
	w.sum.Write(piece)
	w.length += len(piece)
	if bytes.HasSuffix(piece, []byte("}\n\n")) {
		w.frames <- struct{}{}
	}
	return len(piece), nil
}

func (w *hashingWriter) WriteString(piece string) (int, error) { return w.Write([]byte(piece)) }

// open starts a watch and waits for its first event. Call stop before reading w.
func (w *hashingWriter) open(t *testing.T, node web.Backend, parameters string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/watch?"+parameters, nil))
	}()
	select {
	case <-w.frames:
	case <-done:
		t.Errorf("%s: status %d", parameters, w.Code)
	}
	return func() {
		cancel()
		<-done
	}
}

// records returns n small objects by key.
func records(n int) map[string]any {
	all := make(map[string]any, n)
	for i := range n {
		all["k"+strconv.Itoa(i)] = map[string]any{"n": -i, "text": "<é\n>" + strings.Repeat("x", 100)}
	}
	return all
}

func TestLargeResponsesAreStreamed(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"big"}, records(tier.Pick(8000, 20_000))))
		synctest.Wait() // the history records that write in the background
		now, _ := node.ReadAt(t.Context(), 0)
		item, _ := now.Get(tree.Path{"big"})
		revision, value := now.Revision(), item.Value()
		var children []string
		for key := range item.Children() {
			children = append(children, fmt.Sprintf(`{"key":%q,"created":%d,"modified":%[2]d,"version":1}`, key, revision))
		}
		check := func(name string, w *hashingWriter, allocated int, want string) {
			t.Logf("%s: %d bytes allocated for %d", name, allocated, w.length)
			if sum := sha256.Sum256([]byte(want)); !bytes.Equal(w.sum.Sum(nil), sum[:]) || allocated >= len(want) { // less than one copy of the body
				t.Errorf("%s: allocated %d bytes for a body of %d; want the %d bytes %.80s", name, allocated, w.length, len(want), want)
			}
		}
		result := fmt.Sprintf(`{"revision":%d,"result":%s,"exists":true`, revision, value)
		get := fmt.Sprintf(`{"revision":%d,"value":%s,"modified":%[1]d,"version":1`, revision, value)
		for request, want := range map[string]string{
			`GET /v1/state/big `:                                         get,
			`GET /v1/state/big?children=true `:                           get + `,"children":[` + strings.Join(children, ",") + `]`,
			`POST /v1/query {"path":"big"}`:                              result,
			`POST /v1/query {"path":"big","query":{"_":1,"keyed":true}}`: result,
		} {
			parts, w := strings.SplitN(request, " ", 3), newHashingWriter()
			r := httptest.NewRequestWithContext(t.Context(), parts[0], parts[1], strings.NewReader(parts[2]))
			allocated := bytesAllocated(func() { web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r) })
			check(request, w, allocated, want+"}\n")
			if length := w.Header().Get("Content-Length"); length != strconv.Itoa(w.length) {
				t.Errorf("%s: Content-Length %s for %d bytes", request, length, w.length)
			}
		}
		w := newHashingWriter()
		allocated := bytesAllocated(func() { w.open(t, node, "path=big")() })
		check("watch", w, allocated, fmt.Sprintf("id: %d\ndata: %s,\"synced\":true}\n\n", revision, result))
	})
}

func TestEventsCostInProportionToTheChange(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"small"}, records(500)))
		apply(t, node, cluster.Set(tree.Path{"large"}, records(tier.Pick(5000, 20_000))))
		synctest.Wait() // the history records those writes in the background
		value := 0
		cost := func(parameters, key string) int {
			w := newHashingWriter()
			defer w.open(t, node, parameters+"&path="+key)()
			var costs []int
			for range 9 {
				value++
				costs = append(costs, bytesAllocated(func() {
					apply(t, node, cluster.Set(tree.Path{key, "k" + strconv.Itoa(value), "n"}, value))
					<-w.frames
				}))
			}
			return slices.Min(costs) // the others include buffers that are not reused yet
		}
		for _, parameters := range []string{
			"only-changes=true", "only-revisions=true", "delta=true", "delta=true&every=true",
			"delta=true&query=" + url.QueryEscape(`{"_":1}`),
			"delta=true&query=" + url.QueryEscape(`{"_":1,"order":"n"}`),
		} {
			small, large := cost(parameters, "small"), cost(parameters, "large")
			t.Logf("%s: %d and %d bytes per event", parameters, small, large)
			if large > 2*small+40<<10 { // the race detector discards pooled buffers
				t.Errorf("%s: %d bytes per event of the large result, and %d of the small one", parameters, large, small)
			}
		}
	})
}

func TestAQueryStopsAtItsTimeout(t *testing.T) {
	node := populated(t)
	for i := range 10 {
		apply(t, node, cluster.Set(tree.Path{"loops", strconv.Itoa(i)}, tree.LinkValue(tree.Path{"loops"})))
	}
	endless := strings.Repeat(`{"_":`, 20) + "1" + strings.Repeat("}", 20)
	exchange{request: `POST /v1/query?timeout=10ms {"path":"loops","query":` + endless + `}`, status: 504, code: "timeout"}.
		check(t, web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: math.MaxInt}))
}

func TestASearchCountsLongValues(t *testing.T) {
	node := populated(t)
	apply(t, node, cluster.Set(tree.Path{"long"}, strings.Repeat("x", 1<<20)))
	exchange{request: `GET /v1/search?text=y&path=long`, status: 200, want: `{"revision":4,"found":[],"complete":false}`}.
		check(t, web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 1000}))
}

func TestOversizedQueriesAreRejectedBeforeTheyAreParsed(t *testing.T) {
	handler := web.Handler(populated(t), web.Config{Authorize: policy.Everyone})
	order := func(fields int) string { return `{"_":1,"order":[` + strings.Repeat(`"",`, fields) + `"\"a, [b\""]}` }
	matches := `{"matches":` + order(2000) + `,"result":1}`
	for name, request := range map[string]string{
		"query":       `POST /v1/query {"query":` + order(web.MaxQueryTokens) + `}`,
		"watch":       `GET /v1/watch?query=` + url.QueryEscape(order(web.MaxQueryTokens)),
		"text":        `GET /v1/watch?text=` + url.QueryEscape(`x[`+strings.Repeat(`a=1 or `, web.MaxQueryTokens/4)+`a=2]`),
		"transaction": `POST /v1/transaction {"if":[` + matches + `,{"matches":` + order(web.MaxQueryTokens-1000) + `,"result":1}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			allocated := bytesAllocated(func() {
				exchange{request: request, status: 413, code: "too_large", says: "the limit is 100000"}.check(t, handler)
			})
			if allocated > 40*len(request) {
				t.Errorf("allocated %d bytes for a request of %d", allocated, len(request))
			}
		})
	}
}

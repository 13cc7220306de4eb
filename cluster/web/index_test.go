package web_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

const oneUser = `{"_":{"n":1},"where":{"email":"u7@example.com"}}`

var usersPath = tree.Path{"users"}

// putUsers stores n users, and returns the revision.
func putUsers(tb testing.TB, node *cluster.Node, n int) uint64 {
	for first := 0; first < n; first += 1000 {
		users := make(map[string]any)
		for i := first; i < min(first+1000, n); i++ {
			users[fmt.Sprint("u", i)] = map[string]any{"n": i, "email": fmt.Sprint("u", i, "@example.com")}
		}
		_, err := node.Set(tb.Context(), usersPath, users)
		if err != nil {
			tb.Fatal(err)
		}
	}
	return node.Tree().Revision()
}

func indexUsers(tb testing.TB, node *cluster.Node, field string) (remove func()) {
	remove, err := node.AddIndex(usersPath, field)
	if err != nil {
		tb.Fatal(err)
	}
	return remove
}

// pipedResponse is a response that a test reads while the handler writes it.
type pipedResponse struct {
	*httptest.ResponseRecorder
	body io.Writer
}

func (p pipedResponse) Write(data []byte) (int, error) { return p.body.Write(data) }

func (p pipedResponse) WriteString(text string) (int, error) { return io.WriteString(p.body, text) }

// firstResult returns the first line of JSON in a response, which may be a stream.
func firstResult(ctx context.Context, handler http.Handler, method, target, body string) string {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		handler.ServeHTTP(pipedResponse{httptest.NewRecorder(), w}, httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(body)))
	}()
	lines := bufio.NewScanner(r)
	for lines.Scan() && !strings.Contains(lines.Text(), "{") {
	}
	cancel()
	_, _ = io.Copy(io.Discard, r) // waits for the handler
	return lines.Text()
}

func TestWorkLimitCountsOnlyWhatAnIndexFinds(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		member := c.Node("a")
		past := putUsers(t, member, 400)
		_, err := member.Set(t.Context(), tree.Path{"users", "u7", "n"}, 700)
		if err != nil {
			t.Fatal(err)
		}
		mirror := c.Node(c.AddMirror())
		for name, node := range map[string]*cluster.Node{"member": member, "mirror": mirror} {
			api := web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 50})
			for _, test := range []struct{ field, method, target, body, found string }{
				{"email", "POST", "/v1/query", `{"path":"users","query":` + oneUser + `}`, `[{"n":700}]`},
				{"email", "POST", "/v1/query", `{"query":{"users":` + oneUser + `,"other":1}}`, `{"users":[{"n":700}]}`},
				{"email", "POST", fmt.Sprint("/v1/query?rev=", past), `{"path":"users","query":` + oneUser + `}`, `[{"n":7}]`},
				{"n", "POST", "/v1/query", `{"path":"users","query":{"_":"$key","where":{"n":{">":398}}}}`, `["u399","u7"]`},
				{"n", "POST", "/v1/query", `{"path":"users","query":{"_":"$key","order":{"desc":"n"},"limit":2}}`, `["u7","u399"]`},
				{"email", "GET", "/v1/watch?path=users&query=" + url.QueryEscape(oneUser), "", `[{"n":700}]`},
				{"n", "POST", "/v1/query", `{"path":"users","query":{"_":"$key","where":{"$or":[{"n":3},{"$key":"u9"}]}}}`, `["u3","u9"]`},
				{"n", "POST", "/v1/query", `{"path":"users","query":{"_":"$count","where":{"n":{">":99}}}}`, `"result":301`},
				{"n", "GET", "/v1/watch?path=users&query=" + url.QueryEscape(`{"_":"$key","order":{"desc":"n"},"limit":2}`), "", `["u7","u399"]`},
			} {
				without := firstResult(t.Context(), api, test.method, test.target, test.body)
				remove := indexUsers(t, node, test.field)
				with := firstResult(t.Context(), api, test.method, test.target, test.body)
				remove()
				if strings.Contains(without, test.found) || !strings.Contains(with, test.found) {
					t.Errorf("%s, %s %s: want %s only with the index\nwithout %s\nwith    %s", name, test.target, test.body, test.found, without, with)
				}
			}
		}
	})
}

// BenchmarkOneMatch finds one of n users by an email address, through the handler without a network.
func BenchmarkOneMatch(b *testing.B) {
	query, err := tree.ParseQuery([]byte(oneUser))
	if err != nil {
		b.Fatal(err)
	}
	selectUser := func(*http.Request, tree.Path) (string, tree.Query, error) { return "anna", query.At(usersPath), nil }
	for _, n := range []int{1000, 10_000, 100_000} {
		node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
		if err != nil {
			b.Fatal(err)
		}
		putUsers(b, node, n)
		handler := http.NewServeMux()
		handler.Handle("/v1/", web.Handler(node, web.Config{Authorize: policy.Everyone}))
		handler.Handle("/live", web.Feed(node, web.FeedConfig{Select: selectUser}))
		for _, indexed := range []bool{false, true} {
			if indexed {
				indexUsers(b, node, "email")
			}
			for _, request := range [][4]string{
				{"query", "POST", "/v1/query", `{"path":"users","query":` + oneUser + `}`},
				{"watch", "GET", "/v1/watch?path=users&query=" + url.QueryEscape(oneUser)},
				{"feed", "GET", "/live"},
			} {
				b.Run(fmt.Sprint(request[0], "/indexed=", indexed, "/records=", n), func(b *testing.B) {
					for b.Loop() {
						result := firstResult(b.Context(), handler, request[1], request[2], request[3])
						if !strings.Contains(result, `[{"n":7}]`) {
							b.Fatal(result)
						}
					}
				})
			}
		}
		node.Close()
	}
}

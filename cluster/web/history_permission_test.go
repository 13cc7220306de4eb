package web_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// granting returns an Authorize with one caller, who sends asCaller and has the given "may".
func granting(t *testing.T, may string) func(*http.Request) (web.Rights, error) {
	t.Helper()
	rules, err := policy.Parse(fmt.Appendf(nil, `{"caller":{"token":%q,"may":%s}}`, policy.SumOf("caller"), may))
	if err != nil {
		t.Fatal(err)
	}
	return rules.Authorize
}

var asCaller = http.Header{"Authorization": {"Bearer caller"}}

// withFormerTenant runs a test on a node where acme had the key "old secret" at revision 4, and has another owner since revision 6.
func withFormerTenant(t *testing.T, test func(t *testing.T, node web.Backend)) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"acme"}, map[string]any{"key": "old secret"}))
		apply(t, node, cluster.Remove(tree.Path{"acme"}))
		apply(t, node, cluster.Set(tree.Path{"acme"}, map[string]any{"key": "new"}))
		test(t, node)
	})
}

func TestThePastNeedsItsOwnPermission(t *testing.T) {
	for may, status := range map[string]int{
		`{"acme":"write"}`:                      403,
		`{"":"declare"}`:                        403,
		`{"acme":"history"}`:                    403,
		`{"acme":"write","other":"history"}`:    403,
		`{"acme":"write","acme.key":"history"}`: 403,
		`{"acme":["write","history"]}`:          200,
		`{"acme":"write","":"history"}`:         200,
		`{"acme":"admin"}`:                      200,
	} {
		withFormerTenant(t, func(t *testing.T, node web.Backend) {
			handler := web.Handler(node, web.Config{Authorize: granting(t, may)})
			for _, request := range []string{
				"GET /v1/history?path=acme", "GET /v1/history?path=acme&before=5", "GET /v1/state/acme?rev=4", "GET /v1/state/acme?at=0s",
				"GET /v1/children?path=acme&rev=4", "GET /v1/search?path=acme&text=secret&rev=4", "GET /v1/sizes?path=acme&rev=4",
				`POST /v1/query?rev=4 {"path":"acme"}`, "POST /v1/history/revert?path=acme&rev=4&dry-run=true", "POST /v1/history/revert?path=acme&rev=4",
			} {
				response := exchange{request: request, header: asCaller}.perform(t, handler)
				body := readAll(t, response.Body)
				if response.StatusCode != status || status != 200 && strings.Contains(body, "secret") {
					t.Errorf("%s with %s: status %d, want %d: %s", request, may, response.StatusCode, status, body)
				}
			}
		})
	}
}

func TestSizesOfAWriteNeedNoHistory(t *testing.T) {
	withFormerTenant(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: granting(t, `{"acme":"read"}`)})
		body := readAll(t, exchange{request: "GET /v1/history?path=acme&before=1", header: asCaller}.perform(t, handler).Body)
		if !strings.Contains(body, `"changes":[]`) {
			t.Error(body)
		}
	})
}

func TestLinkIntoThePastNeedsHistoryOnItsTarget(t *testing.T) {
	withFormerTenant(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"mine", "link"}, tree.LinkValue(tree.Path{"acme"})))
		apply(t, node, cluster.Set(tree.Path{"acme", "key"}, "newer"))
		handler := web.Handler(node, web.Config{Authorize: granting(t, `{"":"read","mine":"history"}`)})
		for _, query := range []string{`{"link":{"key":1}}`, `{"#":{"acme":{"key":1}}}`} {
			exchange{request: `POST /v1/query?rev=7 {"path":"mine","query":` + query + `}`, header: asCaller, status: 403, code: "forbidden", says: "history"}.check(t, handler)
			target := "/v1/watch?path=mine&changes=true&since=7&query=" + url.QueryEscape(query)
			client := serve(t, &http.Server{Handler: handler})
			frame := watch(t, client, target, asCaller).frame()
			if !strings.Contains(frame, `"reset":true`) || strings.Contains(frame, `"new"`) {
				t.Errorf("%s: %s", query, frame)
			}
			every := watch(t, client, target+"&every=true", asCaller)
			if every.response.StatusCode != http.StatusForbidden {
				t.Errorf("%s, every change: %s", query, every.response.Status)
			}
		}
	})
}

func TestAdminOfAServiceIncludesHistory(t *testing.T) {
	withFormerTenant(t, func(t *testing.T, node web.Backend) {
		for level, status := range map[web.Right]int{web.Write: 403, web.Admin: 200} {
			authorize := func(*http.Request) (web.Rights, error) {
				return func(right web.Right, _ tree.Path) bool { return right <= level }, nil
			}
			for _, authorize := range []func(*http.Request) (web.Rights, error){authorize, page.ReadOnly(authorize)} {
				fromBrowser := exchange{request: "GET /v1/history?path=acme", header: http.Header{"Sec-Fetch-Site": {"same-origin"}}}
				response := fromBrowser.perform(t, web.Handler(node, web.Config{Authorize: authorize}))
				if response.StatusCode != status {
					t.Errorf("with %v: %s", level, response.Status)
				}
			}
		}
	})
}

func TestWatchResumesWithoutHistory(t *testing.T) {
	withFormerTenant(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"users", "other"}, 1))
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: granting(t, `{"acme":"read"}`)})})
		const reset = "id: 7\ndata: {\"revision\":7,\"result\":\"new\",\"exists\":true,\"synced\":true,\"reset\":true}\n"
		watch(t, client, "/v1/watch?path=acme.key&changes=true&since=4", asCaller).expect(reset)
		for _, parameter := range []string{"every=true", "end-when-slow=true"} {
			w := watch(t, client, "/v1/watch?path=acme.key&since=3&"+parameter, asCaller)
			body := readAll(t, w.response.Body)
			if w.response.StatusCode != http.StatusForbidden || !strings.Contains(body, "history permission") {
				t.Errorf("%s: %s: %s", parameter, w.response.Status, body)
			}
		}
		// Nothing has to be replayed for these, and they get all later changes.
		plain, every := watch(t, client, "/v1/watch?path=acme.key&since=6", asCaller), watch(t, client, "/v1/watch?path=acme.key&since=6&every=true", asCaller)
		for _, w := range []*watcher{plain, every} {
			frame := w.frame()
			if !strings.HasPrefix(frame, "event: synced") {
				t.Errorf("an unchanged item: %s", frame)
			}
		}
		for n := range 3 {
			apply(t, node, cluster.Set(tree.Path{"acme", "key"}, n))
		}
		for n := range 3 {
			frame := every.frame()
			if !strings.Contains(frame, fmt.Sprintf(`"result":%d`, n)) {
				t.Errorf("change %d: %s", n, frame)
			}
		}
	})
}

// A watch that resumes without a reset claims that the client's result is still right.
func TestWatchWithoutHistoryResetsWheneverItsResultDiffers(t *testing.T) {
	tier.Long(t)
	var paths []tree.Path
	for _, text := range []string{"a", "b", "a.x", "a.y", "a.x.0", "a.x.1", "a.x.2", "a.x.1.k", "b.x.y", "a.y.x"} {
		path, _ := tree.ParsePath(text)
		paths = append(paths, path)
	}
	values := []any{1, 2, nil, map[string]any{}, map[string]any{"x": 1}, []any{1, map[string]any{"k": 1}, map[string]any{"k": 2}}, tree.LinkValue(paths[1])}
	for seed := range uint64(4) {
		onOneNode(t, func(t *testing.T, node *cluster.Node) {
			ctx, random := t.Context(), rand.New(rand.NewPCG(seed, 0))
			client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: granting(t, `{"":"read"}`)})})
			trees, backups, quiet := []*tree.Tree{node.Tree()}, []cluster.Backup{}, 0
			for range 40 {
				path, value := paths[random.IntN(len(paths))], values[random.IntN(len(values))]
				// A rejected write is as good as any other step.
				switch n := random.IntN(12); {
				case n == 0:
					var file bytes.Buffer
					node.Backup(ctx, &file)
					backup, _ := cluster.ReadBackup(&file)
					backups = append(backups, backup)
				case n == 1 && len(backups) > 0:
					node.Restore(ctx, backups[random.IntN(len(backups))], nil)
				case n == 2:
					node.Revert(ctx, path, trees[random.IntN(len(trees))].Revision())
				default:
					node.Apply(ctx, []cluster.Op{cluster.Set(path, value), cluster.Put(path, value), cluster.Delete(path), cluster.RemoveAt(paths[2], 0)}[n%4])
				}
				now := node.Tree()
				trees = append(trees, now)
				for _, path := range paths {
					before := trees[max(len(trees)-2-random.IntN(3), 0)]
					query := tree.Subtree(path)
					if random.IntN(2) == 0 {
						query, _ = tree.ParseQueryText(path.String() + " {x {y}, y}")
					}
					w := watch(t, client, fmt.Sprintf("/v1/watch?query=%s&since=%d", url.QueryEscape(query.String()), before.Revision()), asCaller)
					frame := w.frame()
					if !strings.Contains(frame, `"reset":true`) {
						quiet++
						if !query.Result(before).Equal(query.Result(now)) {
							t.Fatalf("seed %d: %v has changed between revisions %d and %d, but the watch begins with %s", seed, query, before.Revision(), now.Revision(), frame)
						}
					}
					w.disconnect()
				}
			}
			if quiet < 50 {
				t.Errorf("seed %d: only %d watches resumed without a reset", seed, quiet)
			}
		})
	}
}

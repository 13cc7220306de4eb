package startup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// localReads returns every Go read path that can fail. Each returns the value at
// db.n, or 0 if it is missing.
func localReads(node *cluster.Node) map[string]func(context.Context) (int64, error) {
	at, numbers := tree.Path{"db", "n"}, cluster.NewMap[int64](node, tree.Path{"db"})
	from := func(t *tree.Tree, err error) (int64, error) {
		if err != nil {
			return 0, err
		}
		item, _ := t.Get(at)
		return item.Value().Int(), nil
	}
	return map[string]func(context.Context) (int64, error){
		"ReadLocal": func(context.Context) (int64, error) { return from(node.ReadLocal()) },
		"ReadAt":    func(ctx context.Context) (int64, error) { return from(node.ReadAt(ctx, 0)) },
		"Backup": func(ctx context.Context) (int64, error) {
			b, err := node.BackupLocal(ctx, new(bytes.Buffer))
			return from(b.Tree, err)
		},
		"Map.Get": func(context.Context) (int64, error) {
			entry, err := numbers.Get("n")
			return entry.Value, err
		},
		"Map.Len": func(context.Context) (int64, error) {
			n, err := numbers.Len()
			return 27 * int64(n), err
		},
		"Map.All": func(context.Context) (int64, error) {
			for entry, err := range numbers.All() {
				return entry.Value, err
			}
			return 0, nil
		},
		"Watch": func(ctx context.Context) (int64, error) {
			for event, err := range numbers.Ref("n").Watch(ctx) {
				return event.Value, err
			}
			return 0, nil
		},
	}
}

// checkNotReady fails the test if a read path of the node serves anything.
func checkNotReady(t *testing.T, node *cluster.Node) {
	for name, read := range localReads(node) {
		if got, err := read(testcluster.Within(t, time.Second)); !errors.Is(err, cluster.ErrNotReady) {
			t.Errorf("%s = %d, %v; want ErrNotReady", name, got, err)
		}
	}
	for handler, targets := range map[http.Handler][]string{
		web.Handler(node, web.Config{Authorize: policy.Everyone}):     {"/v1/state/db/n", "/v1/watch?path=db", "/v1/backup?read=local", "/v1/quotas", "/v1/settings"},
		couch.Handler(node, couch.Config{Authorize: policy.Everyone}): {"/db", "/db/n", "/db/_changes", "/db/_all_docs", "/db/_local/x"},
	} {
		for _, target := range targets {
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequestWithContext(testcluster.Within(t, time.Minute), http.MethodGet, target, nil))
			if response.Code != http.StatusServiceUnavailable || !strings.Contains(response.Body.String(), "not ready") {
				t.Errorf("GET %s: %d %s", target, response.Code, response.Body)
			}
		}
	}
}

func TestRestartedNodeNeverReportsAcknowledgedDataAsMissing(t *testing.T) {
	for _, disk := range []string{"log", "snapshot", "empty"} {
		t.Run(disk, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				for _, value := range []int{24, 27} {
					if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"db", "n"}, value); err != nil {
						t.Fatal(err)
					}
					if disk == "snapshot" && value == 24 {
						if err := scenarios.Inside(v.Nodes["a"]).TakeSnapshot(); err != nil {
							t.Fatal(err)
						}
					}
				}
				v.Converged()
				v.StopAll()
				if disk == "empty" {
					delete(v.Disks, "a")
				}
				node := v.Start("a")
				checkNotReady(t, node)

				view := cluster.NewView(node, tree.Subtree(tree.Path{"db", "n"}), func(_ int64, e cluster.Event) int64 { return e.Value.Int() })
				defer view.Close()
				waited := make(chan string, 2)
				go func() { got, _ := view.Get(); waited <- fmt.Sprint("view ", got) }()
				go func() {
					got, _ := localReads(node)["Watch"](testcluster.Within(t, time.Minute))
					waited <- fmt.Sprint("watch ", got)
				}()
				synctest.Wait()
				v.Start("b")
				v.Start("c")
				for range 2 {
					if got := <-waited; !strings.HasSuffix(got, " 27") {
						t.Errorf("first result: %s, want 27", got)
					}
				}

				v.Stop("b") // a node that has caught up needs no quorum for local reads
				v.Stop("c")
				for name, read := range localReads(node) {
					if got, err := read(testcluster.Within(t, time.Second)); got != 27 || err != nil {
						t.Errorf("%s = %d, %v; want 27", name, got, err)
					}
				}
			})
		})
	}
}

func TestSoleVoterServesLocalReadsWhenOpenReturns(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"db", "n"}, 27); err != nil {
			t.Fatal(err)
		}
		v.Stop("a")
		if got, err := localReads(v.Start("a"))["Map.Get"](t.Context()); got != 27 || err != nil {
			t.Errorf("Get = %d, %v; want 27", got, err)
		}
	})
}

func TestClosingEndsTheWaitOfAView(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StopAll()
		node := v.Start("a")
		for _, closeNode := range []bool{false, true} {
			view := cluster.NewView(node, tree.Subtree(nil), func(int, cluster.Event) int { return 1 })
			if closeNode {
				time.AfterFunc(time.Second, func() { node.Close() })
			} else {
				time.AfterFunc(time.Second, view.Close)
			}
			if state, revision := view.Get(); state != 0 || revision != 0 {
				t.Errorf("Get = %d, %d; want zeros", state, revision)
			}
		}
	})
}

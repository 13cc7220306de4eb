package web_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

var watchedDatabase = tree.Path{"db"}

// addDocuments writes n documents, each in a revision of its own.
func addDocuments(t *testing.T, node *cluster.Node, prefix string, n int) {
	for i := range n {
		response := httptest.NewRecorder()
		couch.Handler(node, couch.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("PUT", fmt.Sprint("/db/", prefix, i), strings.NewReader("{}")))
		if response.Code != http.StatusCreated {
			t.Fatal(response.Body)
		}
		time.Sleep(time.Millisecond)
	}
}

// followWithEachClient lets each kind of client see the state of node. Each function in the result resumes one
// client at another node, and returns whether that client reports a rollback.
func followWithEachClient(t *testing.T, node *cluster.Node) map[string]func(*cluster.Node) bool {
	transport := fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		return fakehttp.Handler(web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP).RoundTrip(r)
	})
	remote, err := client.New(client.Config{Addresses: []string{"localhost"}, Transport: transport, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	next, stop := iter.Pull2(remote.Watch(t.Context(), watchedDatabase, client.AllowStale()))
	t.Cleanup(stop)
	next()

	position := firstEventOf(t, node).Position()

	source := &eventSource{client: &http.Client{Transport: transport}, target: "/v1/watch?path=db&timeout=1m"}
	w := watch(t, source.client, source.target, http.Header{"Accept": {"text/event-stream"}})
	w.frame()
	source.lastID = strings.TrimSpace(strings.TrimPrefix(w.frame(), "id: "))
	w.response.Body.Close()

	var page struct {
		Results []struct{ ID string }
		Last    string `json:"last_seq"`
	}
	poll := func(at *cluster.Node) bool {
		response := httptest.NewRecorder()
		couch.Handler(at, couch.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("GET", "/db/_changes?since="+page.Last, nil))
		if err := json.Unmarshal(response.Body.Bytes(), &page); err != nil || response.Code != http.StatusOK {
			t.Fatal(response.Body)
		}
		return len(page.Results) > 0 && page.Results[0].ID == "kept0"
	}
	poll(node)

	return map[string]func(*cluster.Node) bool{
		"CouchDB": poll,
		"SincePosition": func(at *cluster.Node) bool {
			return firstEventOf(t, at, cluster.SincePosition(position), cluster.EveryChange()).RolledBack
		},
		"Go client": func(at *cluster.Node) bool {
			node = at
			event, err, _ := next()
			if err != nil || event.Reset != event.RolledBack {
				t.Errorf("got %+v, %v", event, err)
			}
			return event.RolledBack
		},
		"EventSource": func(at *cluster.Node) (reported bool) {
			node = at
			source.receive(t, func(m message) bool {
				reported = strings.Contains(m.data, `"reset":true,"rolled_back":true`)
				return false
			})
			return reported
		},
	}
}

func firstEventOf(t *testing.T, node *cluster.Node, options ...cluster.WatchOption) cluster.Event {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next, stop := iter.Pull2(node.Watch(ctx, tree.Subtree(watchedDatabase), options...))
	defer stop()
	event, err, _ := next()
	if err != nil {
		t.Fatal(err)
	}
	return event
}

// Both histories have the same identity and the same terms.
func TestClientsReportARollback(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		rollback bool
		writes   int
	}{"behind": {true, 0}, "level": {true, 3}, "ahead": {true, 20}, "only restarted": {false, 20}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, dir, snapshot := memnet.New(), t.TempDir(), t.TempDir()
				open := func(cfg cluster.Config) *cluster.Node {
					cfg.MirrorToken, cfg.Network = "for mirrors", network.Host(cfg.ID)
					node, err := cluster.Open(t.Context(), cfg)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { node.Close() })
					return node
				}
				member := cluster.Config{ID: "a", Dir: dir, Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}}
				node := open(member)
				time.Sleep(5 * time.Second) // the feature level rises
				addDocuments(t, node, "kept", 2)
				if err := errors.Join(node.Close(), os.CopyFS(snapshot, os.DirFS(dir))); err != nil {
					t.Fatal(err)
				}
				node = open(member)
				// The first mirror's state ends with an entry, and that of the second with a snapshot.
				mirrors := []*cluster.Node{open(cluster.Config{ID: "m", Mirror: true, Join: []string{"a:7000"}})}
				addDocuments(t, node, "lost", 3)
				time.Sleep(time.Minute) // the member discards the snapshot that it shares among mirrors
				mirrors = append(mirrors, open(cluster.Config{ID: "m", Mirror: true, Join: []string{"a:7000"}}))
				clients, seen := followWithEachClient(t, node), node.Tree().Revision()

				network.Partition([]string{"a"}, []string{"m"})
				node.Close()
				time.Sleep(time.Minute)
				if c.rollback {
					member.Dir = snapshot
				}
				node = open(member)
				addDocuments(t, node, "new", c.writes)
				for name, resume := range clients {
					if got := resume(node); got != c.rollback {
						t.Errorf("%s reports a rollback: %v", name, got)
					}
				}
				if c.writes == 0 {
					if event := firstEventOf(t, node, cluster.Since(seen)); !event.RolledBack || !event.Reset {
						t.Errorf("Since yields %+v", event)
					}
					for _, target := range []string{"/v1/state/db?revision=", "/v1/watch?path=db&since="} {
						response := httptest.NewRecorder()
						web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequest("GET", fmt.Sprint(target, seen), nil))
						if response.Code != http.StatusGatewayTimeout || !strings.Contains(response.Body.String(), "rolled back") {
							t.Errorf("%s: %s", target, response.Body)
						}
					}
				}
				network.HealAll()
				time.Sleep(10 * time.Second)
				for i, mirror := range mirrors {
					if errors.Is(mirror.Err(), cluster.ErrWrongIdentity) != c.rollback || !c.rollback && mirror.Tree().Digest() != node.Tree().Digest() {
						t.Errorf("mirror %d is at revision %d with the error %v", i, mirror.Tree().Revision(), mirror.Err())
					}
				}
			})
		})
	}
}

func TestALaggingMemberIsNotARollback(t *testing.T) {
	for _, name := range []string{"CouchDB", "SincePosition", "Since", "ReadAt", "Go client", "EventSource"} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, lagging, mirror := c.Node(c.Leader()), c.Followers()[0], c.Node(c.AddMirror())
			addDocuments(t, leader, "kept", 1)
			c.Partition(lagging)
			addDocuments(t, mirror, "later", 2)
			clients, seen := followWithEachClient(t, mirror), mirror.Tree().Revision()
			clients["Since"] = func(at *cluster.Node) bool { return firstEventOf(t, at, cluster.Since(seen)).Reset }
			clients["ReadAt"] = func(at *cluster.Node) bool {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err := at.ReadAt(ctx, seen)
				return err == nil || strings.Contains(err.Error(), "rolled back")
			}
			mirror.Close()
			addDocuments(t, leader, "last", 1)
			defer time.AfterFunc(12*time.Second, c.Heal).Stop()
			if clients[name](c.Node(lagging)) {
				t.Errorf("%s reports a rollback", name)
			}
		})
	}
}

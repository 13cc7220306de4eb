package web_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// childrenOf returns the target that watches the children of a query in text form.
func childrenOf(text string) string {
	return "/v1/watch?only-children=true&text=" + url.QueryEscape(text)
}

// event returns the next frame's data.
func (w *watcher) event() api.Event {
	w.t.Helper()
	_, data, _ := strings.Cut(w.frame(), "data: ")
	return decode[api.Event](w.t, data)
}

// expectChildren checks the next event, with each child as "KEY PATH VALUE".
func (w *watcher) expectChildren(want ...string) api.Event {
	w.t.Helper()
	e := w.event()
	var got []string
	for _, child := range e.Children {
		if child.Deleted {
			child.Value = append(child.Value, "deleted"...)
		}
		got = append(got, fmt.Sprintf("%s %s %s", child.Key, child.Path, child.Value))
	}
	if !slices.Equal(got, want) || e.Result != nil {
		w.t.Errorf("result %s, children\n got %q\nwant %q", e.Result, got, want)
	}
	return e
}

func TestWatchOfChildrenFromAnEmptyCluster(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, nodes []*cluster.Node) {
		node, app := nodes[0], tree.Path{"apps", "a.b"}
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})})
		w := watch(t, client, "/v1/watch?path=apps&only-children=true", nil)
		w.expect("id: 0\n" + `data: {"revision":0,"children":[],"exists":false,"synced":true}` + "\n")
		apply(t, node, cluster.Set(app, map[string]any{"image": "x", "port": 1}))
		w.expect("id: 1\n" + `data: {"revision":1,"children":[{"key":"a.b","path":"apps.\"a.b\"","revision":1,"value":{"image":"x","port":1}}],"exists":true,"reasons":["write"]}` + "\n")
		apply(t, node, cluster.Set(tree.Path{"apps", "c"}, nil))
		w.expectChildren(`c apps.c null`)
		apply(t, node, cluster.Set(app.Child("port"), 2))
		w.expectChildren(`a.b apps."a.b" {"image":"x","port":2}`)
		apply(t, node, cluster.Remove(app))
		w.expect("id: 4\n" + `data: {"revision":4,"children":[{"key":"a.b","path":"apps.\"a.b\"","deleted":true}],"exists":true,"reasons":["write"]}` + "\n")
		apply(t, node, cluster.Put(tree.Path{"apps"}, "a leaf"))
		w.expectChildren(`c apps.c deleted`)
		apply(t, node, cluster.Put(tree.Path{"apps"}, []int{7}))
		w.expectChildren(`0 apps.0 7`)
		apply(t, node, cluster.Remove(tree.Path{"apps"}))
		w.expectChildren(`0 apps.0 deleted`)
	})
}

func TestWatchOfChildrenWithAPatternResumes(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, nodes []*cluster.Node) {
		node := nodes[0]
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})})
		set := func(tenant string, n int) { apply(t, node, cluster.Set(tree.Path{"t", tenant, "apps", "x", "n"}, n)) }
		target := childrenOf("t[n > 0 match *.apps.* keyed] $value")
		set("a", 1)
		set("b", 1)
		set("c", 1)
		set("a", 2)
		set("b", 0)
		const a, b, c = `a.apps.x t.a.apps.x {"n":2}`, `b.apps.x t.b.apps.x deleted`, `c.apps.x t.c.apps.x {"n":1}`
		watch(t, client, target, nil).expectChildren(a, c)
		watch(t, client, target+"&since=0", nil).expectChildren(a, c)
		watch(t, client, target+"&since=3", nil).expectChildren(a, b)
		watch(t, client, target+"&since=5", nil).expect("event: synced\nid: 5\n" + `data: {"revision":5,"synced":true}` + "\n")
		every := watch(t, client, target+"&since=3&every=true", nil)
		every.expectChildren(a)
		every.expectChildren(b)
		every.expectChildren() // synced

		if err := node.CompactHistory(t.Context(), 5); err != nil {
			t.Fatal(err)
		}
		resets := []*watcher{
			watch(t, client, target+"&since=3", nil),
			watch(t, client, target+"&since=5", http.Header{api.IdentityHeader: {"another cluster"}}),
		}
		for i, w := range resets {
			if !w.expectChildren(a, c).Reset {
				t.Errorf("watch %d has no reset", i)
			}
		}

		// A reset within a stream also has the children that did not change.
		var file bytes.Buffer
		if _, err := node.Backup(t.Context(), &file); err != nil {
			t.Fatal(err)
		}
		set("a", 3)
		every.expectChildren(`a.apps.x t.a.apps.x {"n":3}`)
		response, err := client.Post("http://server/v1/restore", "application/octet-stream", &file)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatal(response, err)
		}
		response.Body.Close()
		if !every.expectChildren(a, c).Reset {
			t.Error("a restore is not a reset")
		}
	})
}

func TestRevisionOfAChildMatchesUntilItChanges(t *testing.T) {
	for _, test := range []struct{ name, text, parameters string }{
		{"whole", "a/b", ""},
		{"shape", "a/b[keyed] {n}", ""},
		{"list", "a/b[order n] {n}", ""},
		{"pattern", "a/b[match * keyed] $value", ""},
		{"links", "a/b[keyed] {n, link {age}}", ""},
		{"resumed", "a/b", "&since=4"},
		{"replayed", "a/b", "&since=7&every=true"},
	} {
		t.Run(test.name, func(t *testing.T) {
			onReal(t, func(t *testing.T, node web.Backend) {
				handler, parent := web.Handler(node, web.Config{Authorize: policy.Everyone}), tree.Path{"a/b"}
				client := serve(t, &http.Server{Handler: handler})
				set := func(key string, n int) {
					apply(t, node, cluster.Set(parent.Child(key), map[string]any{"n": n, "link": tree.LinkValue(tree.Path{"users", "anna"})}))
				}
				target := childrenOf(strings.Replace(test.text, "a/b", `"a/b"`, 1))
				apply(t, node, cluster.Remove(parent))
				set("x", 1)
				watch(t, client, target, nil).event() // keeps a result with the revisions of this tree
				set("x", 2)
				set("x", 1)
				if test.name == "replayed" {
					set("x", 3) // revision 8, which is not the last
				}
				set("y", 9)
				children := watch(t, client, target+test.parameters, nil).event().Children
				if len(children) == 0 || children[0].Path != `"a/b".x` {
					t.Fatalf("%+v", children)
				}
				set("y", 10)
				for i, status := range []int{http.StatusOK, http.StatusPreconditionFailed} {
					write := exchange{
						request: fmt.Sprintf(`PATCH /v1/item?path=%s {"other":%d}`, url.QueryEscape(children[0].Path), i),
						header:  http.Header{"If-Match": {fmt.Sprint(children[0].Revision)}},
					}
					if response := write.perform(t, handler); response.StatusCode != status {
						t.Errorf("write %d: status %d, want %d: %s", i, response.StatusCode, status, readAll(t, response.Body))
					}
				}
			})
		})
	}
}

func TestWatchOfChildrenUnderAPolicy(t *testing.T) {
	withSecret(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: guest})
		for _, text := range []string{"secret", "mine[keyed] {code}"} {
			exchange{name: text, request: "GET " + childrenOf(text), header: asGuest, status: 403, code: "forbidden"}.check(t, handler)
		}
		w := watch(t, serve(t, &http.Server{Handler: handler}), childrenOf("mine {own {x, code}}"), asGuest)
		w.expectChildren(`own mine.own {"x":1}`)
		apply(t, node, cluster.Set(tree.Path{"mine", "own"}, tree.Path{"secret"}))
		if frame := w.frame(); !strings.HasPrefix(frame, "event: error\n") || !strings.Contains(frame, `"forbidden"`) {
			t.Errorf("after a link to the secret: %s", frame)
		}
	})
}

func TestOnlyChildrenExcludesOtherForms(t *testing.T) {
	handler := web.Handler(populated(t), web.Config{Authorize: policy.Everyone})
	for _, other := range []string{"delta", "changes", "only-changes", "only-revisions"} {
		exchange{name: other, request: "GET " + childrenOf("users") + "&" + other + "=true", status: 400, code: "invalid", says: "conflicts"}.check(t, handler)
	}
}

func TestManyChangedChildrenWaitForMemoryAndFewDoNot(t *testing.T) {
	smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
		addScores(t, node, 0, 1)
		lines := bufio.NewReader(request(t, dial(), "GET "+childrenOf("users[score >= 0 keyed]"), "").Body)
		expect := func(children int) {
			t.Helper()
			for line := ""; !strings.HasPrefix(line, "data: "); {
				var err error
				line, err = lines.ReadString('\n')
				if err != nil {
					t.Fatal(err)
				}
				if got := strings.Count(line, `"key"`); got != children && strings.HasPrefix(line, "data: ") {
					t.Errorf("%d children, want %d", got, children)
				}
			}
		}
		expect(1)
		addScores(t, node, 1, 1001)
		expect(1000)
		synctest.Wait()
		ctx, end := node.BeginRequest(t.Context())
		defer end()
		if err := account.JobOf(ctx).Reserve(ctx, account.Bodies, 2*node.WorkMemory().Limit); err != nil {
			t.Fatal(err)
		}
		apply(t, node, cluster.Remove(tree.Path{"users", "u0"}))
		expect(1)
		apply(t, node, cluster.Remove(tree.Path{"users"}))
		synctest.Wait()
		if node.WorkMemory().Waiting != 1 {
			t.Errorf("an event with many children does not wait: %+v", node.WorkMemory())
		}
		end()
		expect(1000)
		time.Sleep(time.Second)
		if node.WorkMemory().Queries != 0 {
			t.Errorf("after the event: %+v", node.WorkMemory())
		}
	})
}

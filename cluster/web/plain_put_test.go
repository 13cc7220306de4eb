package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// checkPlainPut sends a plain PUT of body to doc, and compares its outcome with a merge and an overwrite of the tree.
func checkPlainPut(t *testing.T, node *cluster.Node, body string) (refused bool) {
	t.Helper()
	doc, before := tree.Path{"doc"}, node.Tree()
	value, err := tree.ParseJSON([]byte(body))
	if err != nil {
		t.Fatal(err)
	}
	edit := before.Edit()
	err = edit.Set(doc, value)
	if err != nil {
		t.Fatal(err)
	}
	merged, _ := edit.Get(doc)
	old, _ := before.Get(doc)
	response := ask(t, node, "PUT /v1/state/doc "+body)
	stored, _ := node.Tree().Get(doc)
	if merged.Value().Equal(value) {
		if !strings.HasPrefix(response, "200 ") || !stored.Value().Equal(value) {
			t.Fatalf("PUT %s on %v: %s, stored %v", body, old.Value(), response, stored.Value())
		}
		return false
	}
	named := strings.Contains(response, "merge=true") && strings.Contains(response, "merge=false")
	if !strings.HasPrefix(response, "409 ") || !named || node.Tree().Revision() != before.Revision() {
		t.Fatalf("PUT %s on %v: %s, stored %v", body, old.Value(), response, stored.Value())
	}
	return true
}

func TestPlainPutIsRefusedIfMergingAndOverwritingDiffer(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		checkPlainPut(t, node, `{"new":{}}`)
		for _, test := range []struct {
			stored, body string
			refused      bool
		}{
			{`{"members":{"anna":1,"bert":1}}`, `{"members":{"anna":1}}`, true},
			{`{"members":{"anna":1}}`, `{"members":{"anna":2,"bert":1}}`, false},
			{`{"a":1}`, `{}`, true},
			{`{"a":{"b":1}}`, `{"a":null}`, false},
			{`[1,2]`, `[1]`, false},
			{`[]`, `{}`, true},
			{`[1]`, `{"0":2}`, true},
			{`[1]`, `{"0":2,"a":1}`, false},
			{`5`, `{}`, false},
		} {
			putDoc(t, node, test.stored)
			if checkPlainPut(t, node, test.body) != test.refused {
				t.Errorf("%+v has the other outcome", test)
			}
		}
		putDoc(t, node, `[1,2,3]`)
		apply(t, node, cluster.Remove(tree.Path{"doc", "1"}))
		checkPlainPut(t, node, `{"0":1,"1":2,"2":3}`)
		r := rand.New(rand.NewPCG(1, 2))
		for range 500 {
			putDoc(t, node, jsonText(randomDocument(r, 3)))
			checkPlainPut(t, node, jsonText(randomDocument(r, 3)))
		}
		expect(t, 409, ask(t, node, `PUT /v1/state/ {"other":1}`))
		expect(t, 200, ask(t, node, `PUT /v1/state/ {"data":1,"doc":1}`))
	})
}

// racingNode makes a write of its own before the first write of the handler.
type racingNode struct {
	*cluster.Node
	race func()
}

func (n racingNode) Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error) {
	n.race()
	return n.Node.Decide(ctx, transaction)
}

func TestPlainPutIsDecidedAtItsCommit(t *testing.T) {
	doc := tree.Path{"doc"}
	for _, test := range []struct {
		stored string
		race   cluster.Op
		status int
	}{
		{"", cluster.Put(doc.Child("m", "bert"), 1), 409},
		{`{}`, cluster.Put(doc.Child("m", "bert"), 1), 409},
		{`{"m":1}`, cluster.Set(doc.Child("m", "bert"), 1), 409},
		{`{"m":{"anna":1}}`, cluster.Put(doc.Child("m", "bert"), 1), 409},
		{`{"m":{"anna":1}}`, cluster.Put(doc.Child("m", "anna"), 5), 200},
		{`{"m":{"bert":1}}`, cluster.Remove(doc.Child("m", "bert")), 200},
	} {
		onOneNode(t, func(t *testing.T, node *cluster.Node) {
			if test.stored != "" {
				apply(t, node, cluster.Put(doc, json.RawMessage(test.stored)))
			}
			racing := racingNode{node, sync.OnceFunc(func() { apply(t, node, test.race) })}
			response := exchange{request: `PUT /v1/state/doc {"m":{"anna":2}}`}.perform(t, web.Handler(racing, web.Config{Authorize: policy.Everyone}))
			if response.StatusCode != test.status {
				t.Errorf("on %s: status %d, want %d", test.stored, response.StatusCode, test.status)
			}
		})
	}
}

func TestRepeatedPlainPutGetsTheFirstOutcome(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		const request = `PUT /v1/state/doc {"a":1}`
		first := expect(t, 200, ask(t, node, request, keyHeader, "applied"))
		apply(t, node, cluster.Put(tree.Path{"doc", "b"}, 1))
		again := expect(t, 200, ask(t, node, request, keyHeader, "applied"))
		if again != first {
			t.Errorf("got %s, then %s", first, again)
		}
		expect(t, 409, ask(t, node, request, keyHeader, "refused"))
		expect(t, 412, ask(t, node, request, "If-Match", "1"))
		exists := expect(t, 409, ask(t, node, request, "If-None-Match", "*"))
		apply(t, node, cluster.Remove(tree.Path{"doc"}))
		refused := expect(t, 409, ask(t, node, request, keyHeader, "refused"))
		if !strings.Contains(refused, "merge=false") || !strings.Contains(exists, `"code":"exists"`) {
			t.Errorf("got %s and %s", refused, exists)
		}
	})
}

func TestPlainPutNeedsOnlyWritePermission(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			return func(right web.Right, path tree.Path) bool { return right == web.Write && len(path) == 1 }, nil
		}})
		for i, body := range []string{`{"secret":{"a":1}}`, `{"secret":{"a":2}}`, `{}`} {
			response := exchange{request: "PUT /v1/state/doc " + body}.perform(t, handler)
			text := fmt.Sprint(response.StatusCode, " ", readAll(t, response.Body))
			if strings.Contains(expect(t, []int{200, 200, 409}[i], text), "secret") {
				t.Errorf("the response names a key: %s", text)
			}
		}
	})
}

func TestConcurrentPlainPutsOfOneShapeAllSucceed(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		var callers sync.WaitGroup
		for i := range 200 {
			callers.Go(func() {
				response := ask(t, node, fmt.Sprintf(`PUT /v1/state/doc {"a":{"n":%d}}`, i))
				if !strings.HasPrefix(response, "200 ") {
					t.Error(response)
				}
			})
		}
		callers.Wait()
	})
}

func TestPlainPutAtTheRootAdvisesOnlyAMerge(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		ask(t, node, `PUT /v1/state/doc 1`)
		refusal := ask(t, node, `PUT /v1/state/ {"new":1}`)
		if !strings.HasPrefix(refusal, "409 ") || !strings.Contains(refusal, "merge=true") || strings.Contains(refusal, "merge=false") {
			t.Errorf("got %s, want 409 with the advice merge=true alone", refusal)
		}
	})
}

package commands_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/owned"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// mover runs commands against one node.
type mover struct {
	*clitest.Node
	t *testing.T
}

func dotted(path string) tree.Path { return strings.Split(path, ".") }

func (m mover) apply(ops ...cluster.Op) {
	m.t.Helper()
	if _, err := m.Apply(m.t.Context(), ops...); err != nil {
		m.t.Fatal(err)
	}
}

// want runs a command, which must make one revision if it succeeds, and none otherwise.
func (m mover) want(command string, code int, says string) {
	m.t.Helper()
	revision := m.Tree().Revision()
	if code == cli.ExitOK {
		revision++
	}
	got := m.run(command)
	if got.Code != code || !strings.Contains(got.Stderr, says) || m.Tree().Revision() != revision {
		m.t.Errorf("%s: %+v at revision %d, want status %d and %q at revision %d", command, got, m.Tree().Revision(), code, says, revision)
	}
}

func (m mover) run(command string) clitest.Result {
	return clitest.Run(clitest.Context(m.t), "", append(strings.Fields(command), "--addr", m.URL)...)
}

// through makes the commands call handler.
func (m mover) through(handler http.Handler) {
	server := httptest.NewServer(handler)
	m.t.Cleanup(server.Close)
	m.URL = server.URL
}

func TestMoveAndCopyKeepEveryKindOfValue(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("a"), map[string]any{
		"int": int64(math.MaxInt64), "float": 1.0, "bytes": []byte{0, 255}, "link": dotted("x"), "null": nil, "": "empty key",
		"array": []any{1, []any{}, map[string]any{}}, "indexes": map[string]any{"0": 1},
	}))
	want, _ := m.Tree().Get(dotted("a"))
	for _, command := range []string{"copy a b", "cp b c", "move c d", "mv d e.f"} {
		m.want(command, cli.ExitOK, "")
	}
	for path, exists := range map[string]bool{"a": true, "b": true, "c": false, "d": false, "e.f": true} {
		if got, ok := m.Tree().Get(dotted(path)); ok != exists || ok && !got.Value().Equal(want.Value()) {
			t.Errorf("%s is %v", path, got.Value())
		}
	}
	m.want("mv a.null n/m", cli.ExitOK, "the slashes in n/m")
	m.want("mv none z", cli.ExitNotFound, "source none")
	m.want("mv a b", cli.ExitExists, "whole new path")
	m.want("mv a b --json", cli.ExitExists, `"code":"exists"`)
	m.want("mv e.f e", cli.ExitExists, "destination e")
	m.want("mv a a", cli.ExitUsage, "inside the source")
	m.want("cp a a.z", cli.ExitUsage, "inside the source")
	m.want("cp . z", cli.ExitUsage, "the root")
	m.want("cp a z..z", cli.ExitUsage, "TO: ")
	m.want("mv a b.int.z", cli.ExitWrongKind, "b.int")
	m.want("mv a z"+strings.Repeat(".z", tree.MaxDepth-1), cli.ExitUsage, "64")
}

func TestMoveAndCopyRefuseMoreThanAValue(t *testing.T) {
	tier.Long(t)
	m := mover{clitest.OpenNode(t), t}
	item, other := dotted("a.b"), dotted("other")
	for says, op := range map[string]cluster.Op{
		"a.b has a TTL":                   cluster.Expire(item, time.Hour),
		"a.b is ephemeral":                cluster.Ephemeral(item, time.Hour),
		"a.b has an owner":                cluster.KeepWhile(item, other),
		"a.b owns other items":            cluster.KeepWhile(other, item),
		"a.b has on-leave operations":     cluster.OnLeave(item, cluster.Delete(other)),
		"a.b is deleted when it is empty": cluster.DeleteWhenEmpty(item),
		"a.b.list is an array with gaps":  cluster.Remove(dotted("a.b.list.0")),
		"the outbox a.b is a recipe":      cluster.Declare(cluster.Recipe{Path: item, Kind: "outbox", Accepts: func(cluster.Existing) bool { return true }}),
	} {
		m.apply(cluster.Delete(dotted("to")), cluster.Put(dotted("a.b.list"), []int{1, 2}), cluster.Put(dotted("a.bb"), 1), cluster.Put(other, 1))
		m.apply(op)
		m.want("mv a to", cli.ExitWrongKind, says)
		m.want("cp a.b to", cli.ExitWrongKind, says)
		m.want("mv a.bb to.sibling", cli.ExitOK, "")
		m.apply(cluster.Remove(item))
		m.apply(cluster.Put(item, 1))
		m.want("mv a to.successor", cli.ExitOK, "")
	}
	m.apply(cluster.Put(item, 1), cluster.Put(other, 1), cluster.KeepWhile(other, item), cluster.Expire(item, time.Hour))
	m.apply(cluster.Remove(other), cluster.Persist(item))
	m.want("mv a to.former-owner", cli.ExitOK, "")
}

func TestMoveLeavesAQueueAloneButNotTheDataBesideIt(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	queue, store := dotted("q"), dotted("failed.mail")
	m.apply(cluster.Put(dotted("q.tasks.t"), 1), cluster.Put(dotted("q.note"), 1), cluster.Declare(cluster.Recipe{Path: queue, Kind: recipe.KindQueue}),
		cluster.Put(queue.Child(owned.PointerKey(store)), store.String()), cluster.Put(store.Child("t"), 1))
	m.want("mv q.tasks.t x", cli.ExitWrongKind, "part of a recipe: the queue q")
	m.want("cp q.note q.tasks.u", cli.ExitWrongKind, "part of a recipe: the queue q")
	m.want("mv failed x", cli.ExitWrongKind, "dead letters of the queue q")
	m.want("mv q.note q.remark", cli.ExitOK, "")
}

func TestMoveBreaksNoLinkAndLeavesNoQuotaBehind(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("a.b"), 1), cluster.Put(dotted("x.link"), dotted("a.b")), cluster.Put(dotted("dangling"), dotted("a.none")))
	m.want("mv a z", cli.ExitWrongKind, "x.link links to a")
	m.want("cp a copy", cli.ExitOK, "")
	m.want("mv x.link a.link", cli.ExitOK, "")
	m.want("mv a z", cli.ExitWrongKind, "a.link links to a")
	m.apply(cluster.Remove(dotted("a.link")))
	m.want("mv a full", cli.ExitOK, "")

	if err := m.SetQuota(t.Context(), dotted("full"), cluster.Quota{Children: 1}); err != nil {
		t.Fatal(err)
	}
	m.want("mv full z", cli.ExitWrongKind, "full has a quota")
	m.want("cp full z", cli.ExitOK, "")
	m.want("mv z full.z", cli.ExitUnavailable, "quota")
	m.want("mv full.b full.c", cli.ExitOK, "")
}

func TestMoveIsLimitedToOneWrite(t *testing.T) {
	tier.Long(t)
	m := mover{clitest.OpenNode(t), t}
	mebibyte := make([]byte, 1<<20)
	for _, path := range []string{"a.b.c", "a.b.d", "a.e"} {
		m.apply(cluster.Put(dotted(path), []any{mebibyte, mebibyte, mebibyte}))
	}
	m.want("mv a z", cli.ExitUsage, "more than one write can hold")
	m.want("mv a.b z", cli.ExitUsage, "move its children one at a time")
	m.want("mv a.b.c z", cli.ExitOK, "")
}

func TestMoveAndCopyFollowThePolicy(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("mine.a"), 1), cluster.Put(dotted("public"), 1), cluster.Put(dotted("secret"), dotted("mine.a")))
	m.through(web.Handler(m.Node.Node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
		return func(right web.Right, path tree.Path) bool {
			return path.HasPrefix(dotted("mine")) || right == web.Read && path.HasPrefix(dotted("public"))
		}, nil
	}}))
	for _, command := range []string{"cp secret mine.b", "cp none mine.b", "cp mine.a secret", "mv public mine.b"} {
		m.want(command, cli.ExitForbidden, "permission")
	}
	m.want("cp public mine.b", cli.ExitOK, "")
	m.want("mv mine.b mine.c", cli.ExitOK, "")
	m.want("mv mine.a mine.d", cli.ExitWrongKind, "an item that the caller may not read links to mine.a")
}

// overtaken applies another write just before each write of the handler.
type overtaken struct {
	*cluster.Node
	by cluster.Op
}

func (n overtaken) Decide(ctx context.Context, t cluster.Transaction) (cluster.Result, error) {
	_, failed := n.Apply(context.Background(), n.by)
	result, err := n.Node.Decide(ctx, t)
	return result, errors.Join(err, failed)
}

func TestMoveLosesNoConcurrentWrite(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	for path, code := range map[string]int{"a.b": cli.ExitConflict, "z": cli.ExitExists, "unrelated": cli.ExitOK} {
		m.apply(cluster.Put(dotted("a.b"), 1), cluster.Delete(dotted("z")))
		m.through(web.Handler(overtaken{m.Node.Node, cluster.Put(dotted(path), 2)}, web.Config{Authorize: policy.Everyone}))
		got := m.run("mv a z")
		if item, _ := m.Tree().Get(dotted(path)); got.Code != code || item.Value().Int() != 2 {
			t.Errorf("%s is %v after %+v", path, item.Value(), got)
		}
	}
}

func TestMoveLosesNoConcurrentLifetime(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	item, other := dotted("a.b"), dotted("other")
	for name, op := range map[string]cluster.Op{
		"TTL":               cluster.Expire(item, time.Hour),
		"TTL of the source": cluster.Expire(dotted("a"), time.Hour),
		"ephemeral":         cluster.Ephemeral(item, time.Hour),
		"owner":             cluster.KeepWhile(item, other),
		"dependent":         cluster.KeepWhile(other, item),
		"on-leave":          cluster.OnLeave(item, cluster.Delete(other)),
		"delete-when-empty": cluster.DeleteWhenEmpty(item),
	} {
		m.apply(cluster.Delete(dotted("a")), cluster.Delete(dotted("z")), cluster.Delete(other))
		m.apply(cluster.Put(dotted("a.b.c"), 1), cluster.Put(other, 1))
		m.through(web.Handler(overtaken{m.Node.Node, op}, web.Config{Authorize: policy.Everyone}))
		t.Run(name, func(t *testing.T) { mover{m.Node, t}.want("mv a z", cli.ExitConflict, "lifetime") })
	}
}

func TestMoveSucceedsIfItsResponseIsLost(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("a"), 1))
	m.through(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, unmoved := m.Tree().Get(dotted("a")); unmoved && r.URL.Path == "/v1/move" {
			m.Handler.ServeHTTP(httptest.NewRecorder(), r)
			clitest.HangUp(w, r)
			return
		}
		m.Handler.ServeHTTP(w, r)
	}))
	m.want("mv a z", cli.ExitOK, "")
}

// post sends a request to move an item, with an idempotency key unless key is empty.
func (m mover) post(ctx context.Context, handler http.Handler, key, from, to string) *httptest.ResponseRecorder {
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, m.URL+"/v1/move", strings.NewReader(fmt.Sprintf(`{"from":%q,"to":%q}`, from, to)))
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, request)
	return response
}

func TestMoveReportsAReusedKey(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("a"), 1))
	for _, step := range []struct {
		key, from, to string
		status        int
	}{{"k", "a", "b", 200}, {"k", "a", "b", 200}, {"k", "a", "c", 422}, {"k", "b", "c", 422}, {"other", "a", "c", 404}} {
		if got := m.post(t.Context(), m.Handler, step.key, step.from, step.to); got.Code != step.status {
			t.Errorf("%+v: %s", step, got.Body)
		}
	}
}

// abandoned cancels the request after the handler's read.
type abandoned struct {
	*cluster.Node
	cancel func()
}

func (n abandoned) Read(ctx context.Context) (*tree.Tree, error) {
	defer n.cancel()
	return n.Node.Read(ctx)
}

func TestMoveStopsLookingForLinksWhenItsRequestEnds(t *testing.T) {
	m := mover{clitest.OpenNode(t), t}
	m.apply(cluster.Put(dotted("a"), 1), cluster.Put(dotted("x.link"), dotted("a")))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	got := m.post(ctx, web.Handler(abandoned{m.Node.Node, cancel}, web.Config{Authorize: policy.Everyone}), "", "a", "b")
	if !strings.Contains(got.Body.String(), "looking for links") || strings.Contains(got.Body.String(), "outcome_unknown") {
		t.Errorf("the response is %s", got.Body)
	}
}

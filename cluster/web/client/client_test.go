package client

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func TestWritesAndTheirErrors(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes, ctx, path := clientOfMembers(c, "a"), t.Context(), tree.Path{"a/b", ".."}
		expect := func(want error) func(uint64, error) {
			return func(_ uint64, err error) {
				if t.Helper(); !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
			}
		}
		expect(ErrNotFound)(nodes.Update(ctx, path, 1))
		expect(nil)(nodes.Insert(ctx, path, map[string]any{"gone": 1}))
		expect(ErrExists)(nodes.Insert(ctx, path, 1))
		expect(nil)(nodes.Replace(ctx, path, map[string]any{"float": 2.0}, IfUnmodified(1), IfHeld(path, 1)))
		expect(nil)(nodes.Set(ctx, path, map[string]any{"int": int64(1<<53 + 1)}, TTL(time.Minute)))
		expect(ErrInvalid)(nodes.Set(ctx, path, math.NaN()))
		expect(ErrInvalid)(nodes.Set(ctx, tree.Path{"", "_"}, 1))
		expect(ErrNotFound)(nodes.Update(ctx, tree.Path{""}, 1))
		expect(ErrInvalid)(nodes.Set(ctx, path, 1, Linearizable()))
		expect(ErrNotFound)(nodes.Set(ctx, tree.Path{"new"}, 1, IfUnmodified(1)))
		expect(ErrNotFound)(nodes.Set(ctx, path, 1, IfHeld(tree.Path{"new"}, 1)))
		expect(ErrConflict)(nodes.Set(ctx, path, 1, IfHeld(path, 2)))
		_, err := nodes.Remove(ctx, path, IfUnmodified(1))
		if p, ok := errors.AsType[*api.Problem](err); !ok || !errors.Is(err, ErrConflict) || p.Path != path.String() || p.Revision != 3 {
			t.Errorf("stale remove: %#v", err)
		}
		if item, err := nodes.Get(ctx, path, Linearizable()); err != nil || string(item.Value) != `{"float":2.0,"int":9007199254740993}` || item.Modified != 3 {
			t.Errorf("item %s, modified at %d, error %v", item.Value, item.Modified, err)
		}
		expect(nil)(nodes.Put(ctx, tree.Path{"put"}, map[string]int{"a": 1}))
		expect(nil)(nodes.Put(ctx, tree.Path{"put"}, map[string]int{"b": 2}, TTL(time.Hour)))
		if item, err := nodes.Get(ctx, tree.Path{"put"}); err != nil || string(item.Value) != `{"b":2}` {
			t.Errorf("after Put: %s, error %v", item.Value, err)
		}
		c.Advance(2 * time.Minute)
		if result, err := nodes.Query(ctx, tree.Subtree(path)); err != nil || result.Exists {
			t.Errorf("after the TTL: %s, error %v", result.Result, err)
		}
	})
}

func TestEveryConditionAndOperationReachesTheTree(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes, p := clientOfMembers(c, "a"), func(keys ...string) tree.Path { return keys }
		_, err := nodes.Transact(t.Context(), Transaction{If: []Condition{Exists(nil), Missing(p("n"))}, Then: []Op{
			Insert(p("n"), 1), Update(p("n"), 2), Replace(p("n"), 3), Min(p("n"), 2), Max(p("n"), 5), Set(p("list"), []int{1, 9, 2}),
			RemoveAt(p("list"), 1),
			Union(p("list"), 2, 3), Difference(p("list"), 1), Put(p("x"), 1), Remove(p("x")), Delete(p("x")),
			Set(p("kept"), 1), Expire(p("kept"), time.Second), Persist(p("kept")), Set(p("session"), 1), Ephemeral(p("session"), time.Hour),
			Set(p("owner"), 1), Expire(p("owner"), time.Second), OnLeave(p("owner"), Set(p("left"), true)),
			Create(p("queue"), 1), DeleteWhenEmpty(p("queue")), KeepWhile(p("queue"), p("owner")),
		}})
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"false [6 2]", "true [null]"} {
			result, err := nodes.Transact(t.Context(), Transaction{
				If:   []Condition{Equals(p("n"), 5), Unmodified(p("n"), 1), ItemUnmodified(p("n"), 1), Held(p("n"), 1), Matches(tree.Subtree(p("n")), 5)},
				Then: []Op{Add(p("n"), 1), Append(p("list"), 4)},
				Else: []Op{Set(p("else"), nil)},
			})
			if got := fmt.Sprintf("%v %s", result.Else, result.Results); err != nil || got != want {
				t.Errorf("got %s, error %v, want %s", got, err, want)
			}
		}
		c.Advance(time.Minute)
		const want = `{"else":null,"kept":1,"left":true,"list":[2,3,4],"n":6,"session":1}`
		if item, err := nodes.Get(t.Context(), nil); err != nil || string(item.Value) != want {
			t.Errorf("the tree is %s, error %v, want %s", item.Value, err, want)
		}
		if _, err := nodes.Transact(t.Context(), Transaction{Then: []Op{Set(p("\xff"), 1)}}); !errors.Is(err, ErrInvalid) {
			t.Errorf("a key with invalid UTF-8: %v", err)
		}
	})
}

func TestSlowConsumerKeepsItsStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, writer := pipedClient()
		go func() {
			io.WriteString(writer, resultEvent(1, "1"))
			io.WriteString(writer, resultEvent(2, "2"))
		}()
		err := nodes.stream(t.Context(), "http://n", request{}, func(e event) bool {
			time.Sleep(2 * streamIdleTimeout)
			return e.Revision < 2
		})
		if err != nil {
			t.Error(err)
		}
	})
}

func TestOutcomeResolvesAWriteToAPartitionedLeader(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, others := c.Leader(), clientOfMembers(c, c.Followers()...)
		isolated := clientOfMembers(c, leader)
		if _, err := isolated.Set(t.Context(), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		c.Partition(leader)
		_, err := isolated.Set(t.Context(), tree.Path{"n"}, 2)
		p, ok := errors.AsType[*api.Problem](err)
		if !ok || !errors.Is(err, ErrOutcomeUnknown) {
			t.Fatalf("write: %v", err)
		}
		if _, err := others.Outcome(t.Context(), p.Write); !errors.Is(err, ErrGivenUp) {
			t.Errorf("outcome of %q: %v", p.Write, err)
		}
	})
}

func TestAdministration(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, next := t.Context(), c.Followers()[0]
		nodes := clientOfMembers(c, next, c.Leader())
		_, errQuota := nodes.SetQuota(ctx, tree.Path{"q"}, api.Usage{Items: 7})
		_, errSettings := nodes.SetSettings(ctx, api.Settings{Depth: 9})
		_, errTransfer := nodes.TransferLeadership(ctx, next)
		quotas, errQuotas := nodes.Quotas(ctx)
		settings, err := nodes.Settings(ctx)
		if err := errors.Join(errQuota, errSettings, errTransfer, errQuotas, err); err != nil {
			t.Fatal(err)
		}
		if len(quotas) != 1 || quotas[0].Quota != (api.Usage{Items: 7}) || settings.Depth != 9 || settings.KeyBytes == 0 {
			t.Errorf("quotas %+v, settings %+v", quotas, settings)
		}
		if status, err := nodes.Nodes()[0].Status(ctx); err != nil || status.ID != next || status.Role != "leader" {
			t.Errorf("status %+v, error %v", status, err)
		}
		if members, err := nodes.Members(ctx); err != nil || len(members) != 3 {
			t.Errorf("members %+v, error %v", members, err)
		}
		if _, err := nodes.PromoteMember(ctx, "nobody"); !errors.Is(err, ErrNotFound) {
			t.Errorf("promoting a non-member: %v", err)
		}
	})
}

func TestArgumentsAreRejectedBeforeAnythingIsSent(t *testing.T) {
	c, asked := slowClient(time.Second, slowNode{})
	ctx, path, large := t.Context(), tree.Path{"a"}, strings.Repeat("x", 2<<20)
	long, deep := tree.Path{large}, tree.Path(slices.Repeat(path, tree.MaxDepth+1))
	var nested any
	for range tree.MaxDepth + 1 {
		nested = []any{nested}
	}
	errOf := func(_ any, err error) error { return err }
	watch := func(path tree.Path, options ...Option) error {
		for _, err := range c.Watch(ctx, path, options...) {
			return err
		}
		return nil
	}
	for name, err := range map[string]error{
		"value":            errOf(c.Set(ctx, path, large)),
		"nested value":     errOf(c.Set(ctx, path, nested)),
		"key":              errOf(c.Remove(ctx, long)),
		"depth":            errOf(c.Get(ctx, deep)),
		"listed path":      errOf(c.List(ctx, long, 1)),
		"watched path":     watch(long),
		"held path":        errOf(c.Set(ctx, path, 1, IfHeld(long, 1))),
		"operation value":  errOf(c.Transact(ctx, Transaction{Then: []Op{Set(path, large)}})),
		"condition's path": errOf(c.Transact(ctx, Transaction{If: []Condition{Exists(long)}})),
	} {
		if !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: %.200v, want ErrTooLarge", name, err)
		}
	}
	for name, err := range map[string]error{
		"IfHeld":       errOf(c.Transact(ctx, Transaction{}, IfHeld(path, 1))),
		"IfUnmodified": errOf(c.Get(ctx, path, IfUnmodified(1))),
		"TTL":          errOf(c.Remove(ctx, path, TTL(time.Second))),
		"IfEmpty":      errOf(c.Backup(ctx, IfEmpty())),
		"DryRun":       errOf(c.Set(ctx, path, 1, DryRun())),
		"Since":        errOf(c.Restore(ctx, strings.NewReader(""), 0, Since(1))),
		"Linearizable": watch(path, Linearizable()),
	} {
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "option "+name+" applies only to ") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if len(*asked) > 0 {
		t.Errorf("requests were sent to %v", *asked)
	}
}

package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func putJSON(t *testing.T, node *cluster.Node, at tree.Path, text string) {
	t.Helper()
	applyAll(t.Context(), t, node, cluster.Put(at, scenarios.Must(tree.ParseJSON([]byte(text)))))
}

func TestRevertKeepsALockOrRefusesWhateverThePastWas(t *testing.T) {
	large := fmt.Sprintf("%q", strings.Repeat("x", 300<<10))
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, job := c.Node("a"), t.Context(), tree.Path{"job"}
		for _, test := range []struct {
			past, lock string
			want       error
		}{
			{`{"state":"new","lock":null}`, "job.lock", nil},
			{`{"state":"new","lock":{}}`, "job.lock", nil},
			{`{"state":"new","lock":[]}`, "job.lock", nil},
			{`{"state":"new"}`, "job.lock", nil},
			{`null`, "job.lock", nil},
			{`[null,` + large + `]`, "job.0", nil},
			{`[` + large + `,{"list":[1,null]}]`, "job.1.list.1", nil},
			{`{"state":"new","lock":false}`, "job.lock", cluster.ErrWrongKind},
			{`{"state":"new","lock":[1]}`, "job.lock", cluster.ErrWrongKind},
			{`{"state":"new","lock":{"by":"anna"}}`, "job.lock", cluster.ErrWrongKind},
			{`"done"`, "job.lock", cluster.ErrWrongKind},
			{`[1]`, "job.lock", cluster.ErrWrongKind},
		} {
			putJSON(t, node, job, test.past)
			past := node.Tree()
			putJSON(t, node, job, `{"state":"running"}`)
			mutex := scenarios.Must(recipe.NewMutex(node, scenarios.Must(tree.ParsePath(test.lock)), time.Minute))
			held := scenarios.Must(mutex.Lock(testcluster.Within(t, time.Second)))
			before := node.Tree()
			plan := scenarios.Must(node.PlanRevert(ctx, job, past.Revision()))
			checked := plan.Check(ctx)
			_, err := plan.Apply(ctx)
			if !errors.Is(err, test.want) || !errors.Is(checked, test.want) || (err != nil) != (node.Tree() == before) {
				t.Fatalf("%.40s: Check: %v; Apply: %v; want %v", test.past, checked, err, test.want)
			}
			if state, _ := node.Tree().Get(job.Child("state")); err == nil && state.Value().Str() == "running" {
				t.Errorf("%.40s: the state is not reverted", test.past)
			}
			if _, err := mutex.Lock(testcluster.Within(t, time.Second)); err == nil {
				t.Fatalf("%.40s: the lock has two holders", test.past)
			}
			err = held.Unlock(ctx)
			if test.lock == "job.lock" { // the other paths are in an array now, where no lock can be taken
				err = errors.Join(err, scenarios.Must(mutex.Lock(testcluster.Within(t, time.Minute))).Unlock(ctx))
			}
			if err != nil {
				t.Fatalf("%.40s: %v", test.past, err)
			}
			scenarios.ExpectReverted(t, node, job, past)
		}
	})
}

// anyValue returns a value whose objects have keys that arrays have too.
func anyValue(random *rand.Rand, depth int) any {
	switch draw := random.IntN(8); {
	case depth == 0 || draw < 2:
		return []any{nil, 1, "text", []any{}, map[string]any{}}[random.IntN(5)]
	case draw < 5:
		return []any{anyValue(random, depth-1), anyValue(random, depth-1), anyValue(random, depth-1)}[:random.IntN(4)]
	}
	object := make(map[string]any)
	for range random.IntN(4) {
		object[anyKey(random)] = anyValue(random, depth-1)
	}
	return object
}

func anyKey(random *rand.Rand) string { return []string{"0", "1", "2", "a"}[random.IntN(4)] }

func anyPathBelow(random *rand.Rand, root tree.Path, least int) tree.Path {
	return slices.Concat(root, tree.Path{anyKey(random), anyKey(random), anyKey(random)}[:least+random.IntN(4-least)])
}

// expectLeavesOf requires that now has each leaf of want other than null.
func expectLeavesOf(t *testing.T, now *tree.Tree, at tree.Path, want tree.Item) {
	t.Helper()
	if got, _ := now.Get(at); want.IsLeaf() && want.Kind() != tree.Null && !got.Value().Equal(want.Value()) {
		t.Fatalf("%v is %v, want %v", at, got.Value(), want.Value())
	}
	for key, child := range want.Children() {
		expectLeavesOf(t, now, at.Child(key), child)
	}
}

func TestRevertOfAnyValueKeepsTemporaryItemsAndDataOrRefuses(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.ProtectLevel - 1) // so that elements of arrays get lifetimes too
		node, ctx, root, refused, seeds := v.Nodes["a"], t.Context(), tree.Path{"r"}, 0, tier.Pick(300, 10000)
		for seed := range seeds {
			random := rand.New(rand.NewPCG(52, uint64(seed)))
			applyAll(ctx, t, node, cluster.Delete(root), cluster.Put(root, anyValue(random, 3)))
			past := node.Tree()
			for range random.IntN(4) {
				at := anyPathBelow(random, root, 0)
				applyAll(ctx, t, node, []cluster.Op{cluster.Put(at, anyValue(random, 2)), cluster.Delete(at)}[random.IntN(2)])
			}
			var temporary []tree.Path
			for range 1 + random.IntN(3) {
				at := anyPathBelow(random, root, 1)
				applyAll(ctx, t, node, cluster.Delete(at))
				lifetime := []cluster.Op{cluster.Expire(at, time.Hour), cluster.Ephemeral(at, time.Hour)}[random.IntN(2)]
				applyAll(ctx, t, node, cluster.Put(at, anyValue(random, 1)), lifetime)
				temporary = append(slices.DeleteFunc(temporary, func(p tree.Path) bool { return p.HasPrefix(at) }), at)
			}
			before := node.Tree()
			if _, err := revertSkipping(ctx, node, root[:random.IntN(2)], past.Revision()); errors.Is(err, cluster.ErrWrongKind) && node.Tree() == before {
				refused++
				continue
			} else if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for _, at := range temporary {
				old, _ := before.Get(at)
				if now, _ := node.Tree().Get(at); now.Created() != old.Created() || !now.Value().Equal(old.Value()) {
					t.Fatalf("seed %d: %v was %v, and is %v in %v", seed, at, old.Value(), now.Value(), node.Tree().Root().Value())
				}
			}
			expectLeavesOf(t, node.Tree(), nil, past.Root())
		}
		if refused == 0 || refused > seeds*2/3 {
			t.Errorf("%d of %d reverts were refused", refused, seeds)
		}
	})
}

func TestRevertGivesThePastValueToLeasedDataButNotToALiveEntry(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		cached, instance, entry := tree.Path{"cached"}, tree.Path{"instance"}, tree.Path{"members", strings.Repeat("A", 26)}
		applyAll(ctx, t, node, cluster.Put(cached, 1), cluster.Expire(cached, time.Hour), cluster.Put(entry, 1), cluster.Expire(entry, time.Hour),
			cluster.Put(instance, 1), cluster.Ephemeral(instance, time.Hour), cluster.Declare(recipe.LockAt(entry[:1])))
		target := node.Tree().Revision()
		applyAll(ctx, t, node, cluster.Put(cached, 2), cluster.Put(entry, 2), cluster.Put(instance, 2))
		scenarios.Must(revertSkipping(ctx, node, nil, target))
		want := fmt.Sprintf(`{"cached":1,"instance":2,"members":{%q:2}}`, entry[1])
		if _, leased := node.Lease(cached); !leased || node.Tree().Root().Value().String() != want {
			t.Errorf("the tree is %v; leased: %t", node.Tree().Root().Value(), leased)
		}
	})
}

func TestRevertDoesNotRemoveAnItemThatWasLeasedAfterThePlan(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, mirror, ctx, item := c.Node("a"), c.Node(c.AddMirror()), t.Context(), tree.Path{"job", "lock"}
		putJSON(t, node, item[:1], `{"state":"new"}`)
		target := node.Tree().Revision()
		applyAll(ctx, t, node, cluster.Put(item, "anna"))
		plan := scenarios.Must(mirror.PlanRevert(ctx, item[:1], target))
		applyAll(ctx, t, node, cluster.Expire(item, time.Hour))
		if _, err := plan.Apply(ctx); !errors.Is(err, cluster.ErrConflict) {
			t.Errorf("got %v, and the tree is %v", err, mirror.Tree().Root().Value())
		}
	})
}

func TestRevertRestoresTheKindOfEachContainer(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, root := c.Node("a"), t.Context(), tree.Path{"r"}
		for _, text := range []string{`{}`, `{"0":"a"}`, `{"0":"a","1":"b","2":"c"}`} {
			putJSON(t, node, root, text)
			past := node.Tree()
			putJSON(t, node, root, `["a","b","c"]`)
			applyAll(ctx, t, node, cluster.Remove(root.Child("1"))) // an array with a gap reads as an object
			scenarios.ExpectReverted(t, node, root, past)
		}
		random := rand.New(rand.NewPCG(52, 0))
		trees := []*tree.Tree{node.Tree()}
		for range tier.Pick(600, 20000) {
			switch at := anyPathBelow(random, root, 0); random.IntN(5) {
			case 0:
				scenarios.ExpectReverted(t, node, root, trees[len(trees)-1-random.IntN(min(len(trees), 20))])
			case 1, 2:
				applyAll(ctx, t, node, cluster.Delete(at))
			default:
				applyAll(ctx, t, node, cluster.Set(at, anyValue(random, 2)))
			}
			trees = append(trees, node.Tree())
		}
	})
}

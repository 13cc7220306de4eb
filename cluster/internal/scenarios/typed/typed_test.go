package typed

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// A field that does not survive a round trip through T keeps its stored form, unless it is changed.
func TestUpdateLeavesLinksAndBytesInOtherFields(t *testing.T) {
	type service struct {
		Address string                `json:"address"`
		Uses    map[string]tree.Value `json:"uses"`
		Key     tree.Value            `json:"key"`
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		stored := map[string]any{
			"address": "old", "key": tree.BytesValue([]byte{1, 2}),
			"uses": map[string]any{"db": tree.LinkValue(tree.Path{"services", "db"}), "mail": tree.LinkValue(tree.Path{"services", "mail"})},
		}
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"services", "shop"}, stored); err != nil {
			t.Fatal(err)
		}
		shop := cluster.NewRef[service](node, tree.Path{"services", "shop"})
		_, err := shop.Update(testcluster.Within(t, time.Minute), func(s service) (service, error) {
			s.Address = "new"
			return s, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		stored["address"] = "new"
		want, _ := tree.ValueOf(stored)
		if got, _ := node.Tree().Get(tree.Path{"services", "shop"}); !got.Value().Equal(want) {
			t.Errorf("an update of the address gave %v, want %v", got.Value(), want)
		}
	})
}

func TestStructFieldsKeepTheirTypes(t *testing.T) {
	type job struct {
		Price float64  `json:"price"`
		Hash  uint64   `json:"hash"`
		Steps []string `json:"steps"`
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Leader()], testcluster.Within(t, time.Minute)
		jobs := cluster.NewMap[job](node, tree.Path{"jobs"})
		if _, err := jobs.Put(ctx, "a", job{10, math.MaxUint64, []string{"x", "y", "z"}}); err != nil {
			t.Fatal(err)
		}
		price := tree.Path{"jobs", "a", "price"}
		_, err := node.Apply(ctx,
			cluster.Add(price, 0.5).If(cluster.Equals(price, 10.0), cluster.Equals(tree.Path{"jobs", "a", "hash"}, uint64(math.MaxUint64))),
			cluster.Remove(tree.Path{"jobs", "a", "steps", "1"}))
		if err != nil {
			t.Fatal(err)
		}
		want := job{10.5, math.MaxUint64, []string{"x", "z"}}
		if got, err := jobs.Get("a"); err != nil || !reflect.DeepEqual(got.Value, want) {
			t.Errorf("got %+v, %v, want %+v", got.Value, err, want)
		}
	})
}

// outcome cannot be read back unless Failure is nil.
type outcome struct {
	Failure error `json:"failure"`
}

func TestTypedWritesRejectWhatCannotBeReadBack(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes[v.Leader()], testcluster.Within(t, time.Minute)
		results, bad := cluster.NewMap[outcome](node, tree.Path{"results"}), outcome{errors.New("lost")}
		revision, err := results.Put(ctx, "a", outcome{})
		if err != nil {
			t.Fatal(err)
		}
		_, set := results.Put(ctx, "b", bad)
		_, insert := results.Insert(ctx, "b", bad)
		_, _, create := results.Create(ctx, bad)
		_, update := results.Update(ctx, "a", func(outcome) (outcome, error) { return bad, nil })
		for name, err := range map[string]error{"Set": set, "Insert": insert, "Create": create, "Update": update} {
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "failure") {
				t.Errorf("%s gives %v, want ErrInvalid with the name of the field", name, err)
			}
		}
		if got := node.Tree().Revision(); got != revision {
			t.Errorf("the revision is %d, want %d", got, revision)
		}
	})
}

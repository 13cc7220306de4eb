package cluster_test

import (
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// A field that does not survive a round trip through T keeps its stored form, unless it is changed.
func TestUpdateLeavesLinksAndBytesInOtherFields(t *testing.T) {
	type service struct {
		Address string                `json:"address"`
		Uses    map[string]tree.Value `json:"uses"`
		Key     tree.Value            `json:"key"`
	}
	inVirtualTime(t, 1, nil, func(t *testing.T, v *virtual) {
		node := v.nodes[v.leader()]
		stored := map[string]any{
			"address": "old", "key": tree.BytesValue([]byte{1, 2}),
			"uses": map[string]any{"db": tree.LinkValue(path("services", "db")), "mail": tree.LinkValue(path("services", "mail"))},
		}
		if _, err := node.Set(within(t, time.Minute), path("services", "shop"), stored); err != nil {
			t.Fatal(err)
		}
		shop := cluster.NewRef[service](node, path("services", "shop"))
		_, err := shop.Update(within(t, time.Minute), func(s service) (service, error) {
			s.Address = "new"
			return s, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		stored["address"] = "new"
		want, _ := tree.ValueOf(stored)
		if got, _ := node.Tree().Get(path("services", "shop")); !got.Value().Equal(want) {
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
	inVirtualTime(t, 1, nil, func(t *testing.T, v *virtual) {
		node, ctx := v.nodes[v.leader()], within(t, time.Minute)
		jobs := cluster.NewMap[job](node, path("jobs"))
		if _, err := jobs.Set(ctx, "a", job{10, math.MaxUint64, []string{"x", "y", "z"}}); err != nil {
			t.Fatal(err)
		}
		price := path("jobs", "a", "price")
		_, err := node.Apply(ctx,
			cluster.Add(price, 0.5).If(cluster.Equals(price, 10.0), cluster.Equals(path("jobs", "a", "hash"), uint64(math.MaxUint64))),
			cluster.Remove(path("jobs", "a", "steps", "1")))
		if err != nil {
			t.Fatal(err)
		}
		want := job{10.5, math.MaxUint64, []string{"x", "z"}}
		if got, err := jobs.Get("a"); err != nil || !reflect.DeepEqual(got.Value, want) {
			t.Errorf("got %+v, %v, want %+v", got.Value, err, want)
		}
	})
}

func TestTypedWritesRejectWhatCannotBeReadBack(t *testing.T) {
	type result struct {
		Failure error `json:"failure"`
	}
	inVirtualTime(t, 1, nil, func(t *testing.T, v *virtual) {
		node, ctx := v.nodes[v.leader()], within(t, time.Minute)
		results, bad := cluster.NewMap[result](node, path("results")), result{errors.New("lost")}
		revision, err := results.Set(ctx, "a", result{})
		if err != nil {
			t.Fatal(err)
		}
		_, set := results.Set(ctx, "b", bad)
		_, insert := results.Insert(ctx, "b", bad)
		_, _, create := results.Create(ctx, bad)
		_, update := results.Update(ctx, "a", func(result) (result, error) { return bad, nil })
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

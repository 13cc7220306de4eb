package members

import (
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
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// callsThatNeedALevel has calls that a cluster at level 0 could not apply.
var callsThatNeedALevel = map[string]func(context.Context, *cluster.Node) error{
	"PutWith": func(ctx context.Context, node *cluster.Node) error {
		_, err := queueOf(node).PutWith(ctx, 1, recipe.PutOptions{Sequence: "s"})
		return err
	},
	"PutOps in Apply": func(ctx context.Context, node *cluster.Node) error {
		ops, err := queueOf(node).PutOps(1, recipe.PutOptions{Unique: "u", UniqueWhileWaiting: true})
		if err == nil {
			_, err = node.Apply(ctx, ops...)
		}
		return err
	},
	"PutOps in Transact": func(ctx context.Context, node *cluster.Node) error {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			ops, err := queueOf(node).PutOps(1, recipe.PutOptions{Sequence: "s"})
			if err != nil {
				return err
			}
			return tx.Do(ops...)
		})
		return err
	},
	"SetSettings": func(ctx context.Context, node *cluster.Node) error {
		return node.SetSettings(ctx, cluster.Settings{LeaderZones: "east"})
	},
}

func queueOf(node *cluster.Node) *recipe.Queue {
	return scenarios.Must(recipe.NewQueue(node, tree.Path{"q"}, recipe.QueueConfig{}))
}

// withTwoOfThree runs test as soon as a new cluster without c is ready. Connections to c are refused, or time out.
func withTwoOfThree(t *testing.T, name string, test func(*testing.T, *cluster.Node)) {
	for _, timeOut := range []bool{false, true} {
		t.Run(fmt.Sprintf("%s, timeouts %v", name, timeOut), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := testcluster.New(t, 3, nil)
				defer v.StopAll()
				if timeOut {
					v.Net.Isolate("c")
				}
				v.Init("b")
				v.Start("b")
				if err := v.Start("a").WaitReady(testcluster.Within(t, time.Minute)); err != nil {
					t.Fatal(err)
				}
				test(t, v.Nodes["a"])
				v.MustBeAt(uint64(protocol.KnownLevel))
			})
		})
	}
}

func TestNewClusterHasAllFeaturesWithAQuorum(t *testing.T) {
	tier.Long(t)
	for name, call := range callsThatNeedALevel {
		withTwoOfThree(t, name, func(t *testing.T, node *cluster.Node) {
			if err := call(t.Context(), node); err != nil {
				t.Error(err)
			}
		})
	}
	withTwoOfThree(t, "Audit", func(t *testing.T, node *cluster.Node) {
		if _, err := node.Audit(0); err != nil {
			t.Error(err)
		}
	})
	withTwoOfThree(t, "Idempotency-Key", func(t *testing.T, node *cluster.Node) {
		for range 2 {
			r, w := httptest.NewRequest(http.MethodPost, "http://localhost/v1/transaction", strings.NewReader(`{"then":[{"add":"n","value":30}]}`)), httptest.NewRecorder()
			r.Header.Set("Idempotency-Key", "k")
			r.Header.Set("Content-Type", "application/json")
			if web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r); w.Code != http.StatusOK {
				t.Fatal(w.Code, w.Body)
			}
		}
		if revision := node.Tree().Revision(); revision != 1 {
			t.Errorf("the write was applied %d times", revision)
		}
	})
}

func TestOutageIsNoLevelError(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.StopAll()
		delete(v.Disks, "a") // so that it cannot know the level
		node := v.Start("a")
		for name, call := range callsThatNeedALevel {
			for _, deadline := range []time.Duration{2 * time.Second, time.Minute} {
				began := time.Now()
				err := call(testcluster.Within(t, deadline), node)
				if took := time.Since(began); errors.Is(err, cluster.ErrLevel) || !errors.Is(err, cluster.ErrNoLeader) || took > min(deadline, 10*time.Second) {
					t.Errorf("%s within %v: after %v: %v", name, deadline, took, err)
				}
			}
		}
	})
}

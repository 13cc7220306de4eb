package limits

import (
	"bytes"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// smallC gives member c the smallest budget, for a state of 2 MiB.
func smallC(cfg *cluster.Config) {
	if cfg.MemoryBudget = 1 << 30; cfg.ID == "c" {
		cfg.MemoryBudget = cluster.MinMemoryBudget
	}
}

// fillMemory writes from all nodes at once until not even a small item fits.
func fillMemory(t *testing.T, v *testcluster.Virtual) {
	t.Helper()
	for _, size := range []int{500, 20, 0} {
		var wg sync.WaitGroup
		for id, node := range v.Nodes {
			for writer := range 4 {
				wg.Go(func() {
					for i := range 100 {
						key := id + strconv.Itoa(writer) + "-" + strconv.Itoa(size) + "-" + strconv.Itoa(i)
						if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"fill", key}, make([]any, size)); err != nil {
							mustBeFull(t, err)
							return
						}
					}
					t.Error("no write was rejected")
				})
			}
		}
		wg.Wait()
	}
	v.Converged()
}

func mustBeFull(t testing.TB, err error) {
	t.Helper()
	if quota, ok := errors.AsType[*cluster.QuotaError](err); !ok || quota.What != "memory" || !errors.Is(err, cluster.ErrQuota) {
		t.Errorf("got %v, want the memory limit", err)
	}
}

func TestFullClusterRejectsOnlyGrowth(t *testing.T) {
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		b, ctx, text := v.Nodes["b"], testcluster.Within(t, time.Hour), strings.Repeat("x", 1000)
		must := func(what string, ops ...cluster.Op) {
			t.Helper()
			if _, err := b.Apply(ctx, ops...); err != nil {
				t.Errorf("%s: %v", what, err)
			}
		}
		must("setup", cluster.Set(tree.Path{"n"}, 1), cluster.Set(tree.Path{"task"}, text), cluster.Set(tree.Path{"held"}, 1), cluster.Expire(tree.Path{"held"}, time.Hour))
		fillMemory(t, v)
		for id, node := range v.Nodes {
			if m := node.Memory(); m.LimitedBy != "c" || m.Share() > 1 || m.Share() < 0.99 {
				t.Errorf("%s reports %+v", id, m)
			}
		}
		must("overwrite", cluster.Set(tree.Path{"n"}, 2))
		must("move", cluster.Remove(tree.Path{"task"}), cluster.Set(tree.Path{"done"}, text))
		entry := tree.Path{"lock", rand.Text()}
		must("lock", cluster.Insert(entry, true), cluster.Expire(entry, time.Hour), cluster.Consume(recipe.LockAt(entry[:1])))
		must("renewal", cluster.Expire(tree.Path{"held"}, time.Hour))

		v.Stop("c") // the next leader still respects its budget
		v.LeadBy("b")
		_, err := b.Set(ctx, tree.Path{"more"}, text)
		mustBeFull(t, err)

		v.StopAll()
		for _, id := range []string{"c", "a", "b"} { // a new leader polls the budgets of the members that are running
			v.Start(id)
		}
		b = v.Nodes["b"]
		v.Leader()
		time.Sleep(time.Second)
		_, err = b.Set(ctx, tree.Path{"more"}, text)
		mustBeFull(t, err)
		must("removal", cluster.Remove(tree.Path{"fill"}))
		must("write after removal", cluster.Set(tree.Path{"more"}, text))
	})
}

func TestRetryOfAnAppliedWriteSucceedsInAFullCluster(t *testing.T) {
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		a, ctx := v.Nodes["a"], testcluster.Within(t, time.Hour)
		send := func(command []byte) protocol.Answer {
			t.Helper()
			answer, err := scenarios.Inside(v.Nodes["b"]).Route(ctx, "a", command)
			if err != nil {
				t.Fatal(err)
			}
			return answer
		}
		session := send(protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)).Detail
		body, _ := protocol.EncodeBody(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpAppend, Path: tree.Path{"list"}, Value: tree.StringValue(strings.Repeat("x", 1000))}}})
		write := func(sequence, floor uint64, want protocol.Code) {
			t.Helper()
			if got := send(protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: session, Sequence: sequence, Floor: floor}, body)); got.Code != want {
				t.Errorf("write %d: got %v, want %v", sequence, got.Code.Err(), want.Err())
			}
		}
		write(1, 1, protocol.CodeOK)
		fillMemory(t, v)
		write(1, 1, protocol.CodeOK)
		write(2, 2, protocol.CodeQuota)
		write(1, 1, protocol.CodeAnswered) // the rejected write has advanced the floor
		if _, err := a.Remove(ctx, tree.Path{"fill"}); err != nil {
			t.Fatal(err)
		}
		write(2, 2, protocol.CodeGivenUp) // a delayed duplicate of the rejected write
		if list, _ := a.Tree().Get(tree.Path{"list"}); list.Len() != 1 {
			t.Errorf("the list has %d elements, want 1", list.Len())
		}
	})
}

func TestRestoreMustFitTheSmallestVoter(t *testing.T) {
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		fillMemory(t, v)
		b, ctx := v.Nodes["b"], testcluster.Within(t, time.Hour)
		var file bytes.Buffer
		full, err := b.Backup(ctx, &file)
		if err == nil {
			full, err = b.ReadBackup(&file)
		}
		if err == nil {
			_, err = b.Restore(ctx, full, nil)
		}
		if err != nil {
			t.Fatalf("restoring a full cluster's own backup: %v", err)
		}
		edit := full.Tree.Edit()
		if err := edit.Set(tree.Path{"more"}, tree.BytesValue(make([]byte, 200<<10))); err != nil {
			t.Fatal(err)
		}
		large := cluster.Backup{Tree: edit.Tree()}
		_, err = b.Restore(ctx, large, func(int64, int64) { t.Error("a part was uploaded") })
		mustBeFull(t, err)
		if _, err := large.WriteTo(&file); err != nil {
			t.Fatal(err)
		}
		_, err = b.ReadBackup(&file)
		mustBeFull(t, err)
	})
}

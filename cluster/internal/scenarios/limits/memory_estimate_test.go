package limits

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fillWith writes ten items at a time below "items", each followed by rules, until the cluster is
// full. It returns their number.
func fillWith(t *testing.T, node *cluster.Node, rules func(item tree.Path) cluster.Op) int {
	t.Helper()
	for n := 0; n < 5000; n += 10 {
		var ops []cluster.Op
		for i := range 10 {
			item := tree.Path{"items", strconv.Itoa(n + i)}
			ops = append(ops, cluster.Set(item, 1), rules(item))
		}
		if _, err := node.Apply(testcluster.Within(t, time.Minute), ops...); err != nil {
			mustBeFull(t, err)
			return n
		}
	}
	t.Fatal("no write was rejected")
	return 0
}

// mustAgreeOnMemory checks that all nodes report the same size of the state, and returns their usage.
func mustAgreeOnMemory(v *testcluster.Virtual) cluster.Memory {
	v.T.Helper()
	time.Sleep(time.Second)
	m := v.Nodes[v.Leader()].Memory()
	for id, node := range v.Nodes {
		if got := node.Memory().State; got != m.State {
			v.T.Errorf("%s has %d bytes, the leader %d", id, got, m.State)
		}
	}
	return m
}

func TestOnLeaveOperationsCountBeforeTheyRun(t *testing.T) {
	tune := func(cfg *cluster.Config) { smallC(cfg); cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		time.Sleep(time.Second)
		v.Stop("b")
		n := fillWith(t, v.Nodes["a"], func(item tree.Path) cluster.Op {
			return cluster.OnLeave(item, cluster.Set(tree.Path{"built", item[1]}, make([]int, 200)))
		})
		time.Sleep(10 * time.Second)
		v.Start("b") // installs a snapshot
		v.Stop("c")
		v.Start("c")
		v.Converged()
		before := mustAgreeOnMemory(v)
		v.MustApply("b", cluster.Remove(tree.Path{"items"}))
		after := mustAgreeOnMemory(v)
		if built, _ := v.Nodes["c"].Tree().Get(tree.Path{"built"}); n == 0 || built.Len() != n || after.State > before.State || after.Share() > 1 {
			t.Errorf("%d of %d arrays were built, and the state went from %+v to %+v", built.Len(), n, before, after)
		}
	})
}

var temporaryItems = map[string]func(tree.Path) cluster.Op{
	"lease":      func(item tree.Path) cluster.Op { return cluster.Expire(item, 24*time.Hour) },
	"keep-while": func(item tree.Path) cluster.Op { return cluster.KeepWhile(item, tree.Path{"owner"}) },
}

// mustResume checks that the state is almost empty within two seconds, and accepts a large write.
func mustResume(v *testcluster.Virtual) {
	v.T.Helper()
	time.Sleep(time.Second)
	if m := mustAgreeOnMemory(v); m.Share() > 0.01 {
		v.T.Errorf("the empty tree has %+v", m)
	}
	v.MustApply("b", cluster.Set(tree.Path{"large"}, make([]byte, 1<<20)))
	v.MustApply("b", cluster.Remove(tree.Path{"large"}))
}

func TestWritesResumeAfterTemporaryItemsAreRemoved(t *testing.T) {
	tier.Long(t)
	for name, rules := range temporaryItems {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
				v.LeadBy("a")
				v.MustApply("a", cluster.Set(tree.Path{"owner"}, 1))
				for range 2 {
					fillWith(t, v.Nodes["a"], rules)
					v.MustApply("a", cluster.Remove(tree.Path{"items"}))
					mustResume(v)
				}
			})
		})
	}
}

// The stored lifetimes take 3 MB, and the limit is 2 MiB.
func TestUpgradeFreesTheLifetimesOfRemovedItems(t *testing.T) {
	tier.Long(t)
	for name := range temporaryItems {
		t.Run(name, func(t *testing.T) {
			small := func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }
			testcluster.RunStored(t, "3-removed-"+name, small, func(t *testing.T, v *testcluster.Virtual) {
				v.StartAll()
				v.Leader()
				mustResume(v)
				v.MustBeAt(uint64(protocol.KnownLevel))
			})
		})
	}
}

// sharedLog collects the logs of several nodes.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *sharedLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

// Only the member that is upgraded last has too small a budget, so the leader has to ask for it.
func TestUpgradeAboveTheMemoryLimitLeavesTheWayBack(t *testing.T) {
	tier.Long(t)
	var log sharedLog
	upgraded := false
	tune := func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.Logger = 1<<30, hclog.New(&hclog.LoggerOptions{Output: &log})
		if upgraded {
			smallC(cfg)
		}
	}
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.MinLevel)
		ctx, large := testcluster.Within(t, time.Hour), make([]byte, 1<<20)
		for _, key := range []string{"1", "2", "3", "4"} {
			v.MustApply("a", cluster.Set(tree.Path{"data", key}, large), cluster.Expire(tree.Path{"data", key}, 24*time.Hour))
		}
		upgraded = true
		v.Upgrade("a")
		v.Upgrade("b")
		v.LeadBy("a")
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.MinLevel))
		if !log.has("the state exceeds the memory limit") || !log.has("feature level not raised") {
			t.Error("a warning is missing")
		}
		b := v.Nodes["b"]
		if err := scenarios.Inside(b).AwaitLevel(ctx, protocol.KnownLevel); !errors.Is(err, cluster.ErrLevel) || !strings.Contains(err.Error(), "budget of member c") {
			t.Errorf("a write that needs the level: %v", err)
		}
		v.MustApply("b", cluster.Set(tree.Path{"data", "1"}, large))

		var file bytes.Buffer
		if _, err := b.Backup(ctx, &file); err != nil {
			t.Fatal(err)
		}
		v.MustApply("b", cluster.Remove(tree.Path{"data", "1"}))
		backup, err := b.ReadBackup(&file)
		if err == nil {
			_, err = b.Restore(ctx, backup, nil)
		}
		if data, _ := b.Tree().Get(tree.Path{"data"}); err != nil || data.Len() != 4 {
			t.Fatalf("restored %d items: %v", data.Len(), err)
		}

		v.Stop("c")
		v.Releases["c"] = protocol.MinLevel
		if err := v.Start("c").WaitReady(ctx); err != nil {
			t.Fatalf("the earlier release does not start: %v", err)
		}
		v.Upgrade("c")
		v.MustApply("b", cluster.Remove(tree.Path{"data"}))
		mustResume(v)
		v.MustBeAt(uint64(protocol.KnownLevel))
	})
}

func TestRestoreCountsTheLeasedItemsThatItKeeps(t *testing.T) {
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		a, ctx, large := v.Nodes["a"], testcluster.Within(t, time.Hour), make([]byte, 1<<20)
		v.MustApply("a", cluster.Set(tree.Path{"permanent"}, large))
		backup, err := a.Backup(ctx, new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		v.MustApply("a", cluster.Remove(tree.Path{"permanent"}), cluster.Set(tree.Path{"leased"}, large), cluster.Expire(tree.Path{"leased"}, time.Hour))
		_, err = a.Restore(ctx, backup, nil)
		mustBeFull(t, err)
	})
}

func TestQuotasAndCursorsCountButCanBeSetInAFullCluster(t *testing.T) {
	testcluster.Run(t, 3, smallC, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		b, ctx := v.Nodes["b"], testcluster.Within(t, time.Hour)
		v.MustApply("b", cluster.Set(tree.Path{"cursor"}, 1))
		fillMemory(t, v)
		v.MustApply("b", cluster.HoldHistory(tree.Path{"cursor"}))
		if err := b.SetQuota(ctx, tree.Path{"fill"}, cluster.Quota{Items: 10}); err != nil {
			t.Error(err)
		}
		var err error
		for i := 0; i < 100 && err == nil; i++ {
			err = b.SetQuota(ctx, slices.Repeat(tree.Path{strconv.Itoa(i)}, tree.MaxDepth), cluster.Quota{Items: 1})
		}
		mustBeFull(t, err)
	})
}

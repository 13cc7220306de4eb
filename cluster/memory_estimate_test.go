package cluster_test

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
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// fillWith writes ten items at a time below "items", each followed by rules, until the cluster is
// full. It returns their number.
func fillWith(t *testing.T, node *cluster.Node, rules func(item tree.Path) cluster.Op) int {
	t.Helper()
	for n := 0; n < 5000; n += 10 {
		var ops []cluster.Op
		for i := range 10 {
			item := path("items", strconv.Itoa(n+i))
			ops = append(ops, cluster.Set(item, 1), rules(item))
		}
		if _, err := node.Apply(within(t, time.Minute), ops...); err != nil {
			mustBeFull(t, err)
			return n
		}
	}
	t.Fatal("no write was rejected")
	return 0
}

func (v *virtual) mustApply(id string, ops ...cluster.Op) {
	v.t.Helper()
	if _, err := v.nodes[id].Apply(within(v.t, time.Minute), ops...); err != nil {
		v.t.Fatal(err)
	}
}

// mustAgreeOnMemory checks that all nodes report the same size of the state, and returns their usage.
func (v *virtual) mustAgreeOnMemory() cluster.Memory {
	v.t.Helper()
	time.Sleep(time.Second)
	m := v.nodes[v.leader()].Memory()
	for id, node := range v.nodes {
		if got := node.Memory().State; got != m.State {
			v.t.Errorf("%s has %d bytes, the leader %d", id, got, m.State)
		}
	}
	return m
}

func TestOnLeaveOperationsCountBeforeTheyRun(t *testing.T) {
	tune := func(cfg *cluster.Config) { smallC(cfg); cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		time.Sleep(time.Second)
		v.stop("b")
		n := fillWith(t, v.nodes["a"], func(item tree.Path) cluster.Op {
			return cluster.OnLeave(item, cluster.Set(path("built", item[1]), make([]int, 200)))
		})
		time.Sleep(10 * time.Second)
		v.start("b") // installs a snapshot
		v.stop("c")
		v.start("c")
		v.converged()
		before := v.mustAgreeOnMemory()
		v.mustApply("b", cluster.Remove(path("items")))
		after := v.mustAgreeOnMemory()
		if built, _ := v.nodes["c"].Tree().Get(path("built")); n == 0 || built.Len() != n || after.State > before.State || after.Share() > 1 {
			t.Errorf("%d of %d arrays were built, and the state went from %+v to %+v", built.Len(), n, before, after)
		}
	})
}

var temporaryItems = map[string]func(tree.Path) cluster.Op{
	"lease":      func(item tree.Path) cluster.Op { return cluster.Expire(item, 24*time.Hour) },
	"keep-while": func(item tree.Path) cluster.Op { return cluster.KeepWhile(item, path("owner")) },
}

// mustResume checks that the state is almost empty within two seconds, and accepts a large write.
func (v *virtual) mustResume() {
	v.t.Helper()
	time.Sleep(time.Second)
	if m := v.mustAgreeOnMemory(); m.Share() > 0.01 {
		v.t.Errorf("the empty tree has %+v", m)
	}
	v.mustApply("b", cluster.Set(path("large"), make([]byte, 1<<20)))
	v.mustApply("b", cluster.Remove(path("large")))
}

func TestWritesResumeAfterTemporaryItemsAreRemoved(t *testing.T) {
	for name, rules := range temporaryItems {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, smallC, func(t *testing.T, v *virtual) {
				v.leadBy("a")
				v.mustApply("a", cluster.Set(path("owner"), 1))
				for range 2 {
					fillWith(t, v.nodes["a"], rules)
					v.mustApply("a", cluster.Remove(path("items")))
					v.mustResume()
				}
			})
		})
	}
}

// startAt starts three nodes of a release that supports the given feature level.
func (v *virtual) startAt(level fsm.Level) {
	v.releases = map[string]fsm.Level{}
	for _, id := range []string{"a", "b", "c"} {
		v.peers, v.releases[id] = append(v.peers, cluster.Peer{ID: id, Address: id + ":7000"}), level
	}
	for _, peer := range v.peers {
		v.start(peer.ID)
	}
	v.mustBeAt(uint64(level))
}

func TestUpgradeFreesTheLifetimesOfRemovedItems(t *testing.T) {
	for name, rules := range temporaryItems {
		t.Run(name, func(t *testing.T) {
			budget := uint64(26 << 20)
			inVirtualTime(t, 0, func(cfg *cluster.Config) { cfg.MemoryBudget = budget }, func(t *testing.T, v *virtual) {
				v.startAt(3)
				v.mustApply("a", cluster.Set(path("owner"), 1))
				fillWith(t, v.nodes["a"], rules)
				v.mustApply("a", cluster.Remove(path("items")))
				budget = cluster.MinMemoryBudget
				v.upgrade("a")
				v.upgrade("b")
				if m := v.nodes["a"].Memory(); m.Share() <= 1 {
					t.Fatalf("the garbage does not exceed the limit: %+v", m)
				}
				v.upgrade("c")
				v.leader()
				v.mustResume()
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
	var log sharedLog
	upgraded := false
	tune := func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.Logger = 1<<30, hclog.New(&hclog.LoggerOptions{Output: &log})
		if upgraded {
			smallC(cfg)
		}
	}
	inVirtualTime(t, 0, tune, func(t *testing.T, v *virtual) {
		v.startAt(2)
		ctx, large := within(t, time.Hour), make([]byte, 1<<20)
		for _, key := range []string{"1", "2", "3", "4"} {
			v.mustApply("a", cluster.Set(path("data", key), large), cluster.Expire(path("data", key), 24*time.Hour))
		}
		upgraded = true
		v.upgrade("a")
		v.upgrade("b")
		v.leadBy("a")
		v.upgrade("c")
		v.mustBeAt(2)
		if !log.has("the state exceeds the memory limit") || !log.has("feature level not raised") {
			t.Error("a warning is missing")
		}
		b := v.nodes["b"]
		if _, err := b.Apply(ctx, cluster.HoldHistory(path("data"))); !errors.Is(err, cluster.ErrLevel) || !strings.Contains(err.Error(), "budget of member c") {
			t.Errorf("a write that needs the level: %v", err)
		}
		v.mustApply("b", cluster.Set(path("data", "1"), large))

		var file bytes.Buffer
		if _, err := b.Backup(ctx, &file); err != nil {
			t.Fatal(err)
		}
		v.mustApply("b", cluster.Remove(path("data", "1")))
		backup, err := b.ReadBackup(&file)
		if err == nil {
			_, err = b.Restore(ctx, backup, nil)
		}
		if data, _ := b.Tree().Get(path("data")); err != nil || data.Len() != 4 {
			t.Fatalf("restored %d items: %v", data.Len(), err)
		}

		v.stop("c")
		v.releases["c"] = 2
		if err := v.start("c").WaitReady(ctx); err != nil {
			t.Fatalf("the earlier release does not start: %v", err)
		}
		v.upgrade("c")
		v.mustApply("b", cluster.Remove(path("data")))
		v.mustResume()
		v.mustBeAt(uint64(fsm.KnownLevel))
	})
}

func TestRestoreCountsTheLeasedItemsThatItKeeps(t *testing.T) {
	inVirtualTime(t, 3, smallC, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		a, ctx, large := v.nodes["a"], within(t, time.Hour), make([]byte, 1<<20)
		v.mustApply("a", cluster.Set(path("permanent"), large))
		backup, err := a.Backup(ctx, new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		v.mustApply("a", cluster.Remove(path("permanent")), cluster.Set(path("leased"), large), cluster.Expire(path("leased"), time.Hour))
		_, err = a.Restore(ctx, backup, nil)
		mustBeFull(t, err)
	})
}

func TestQuotasAndCursorsCountButCanBeSetInAFullCluster(t *testing.T) {
	inVirtualTime(t, 3, smallC, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		b, ctx := v.nodes["b"], within(t, time.Hour)
		v.mustApply("b", cluster.Set(path("cursor"), 1))
		fillMemory(t, v)
		v.mustApply("b", cluster.HoldHistory(path("cursor")))
		if err := b.SetQuota(ctx, path("fill"), cluster.Quota{Items: 10}); err != nil {
			t.Error(err)
		}
		var err error
		for i := 0; i < 100 && err == nil; i++ {
			err = b.SetQuota(ctx, slices.Repeat(path(strconv.Itoa(i)), tree.MaxDepth), cluster.Quota{Items: 1})
		}
		mustBeFull(t, err)
	})
}

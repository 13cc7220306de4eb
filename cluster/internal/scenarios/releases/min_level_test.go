package releases

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// levelOf returns the feature level of a data directory, which a node that supports none reports in its error.
func levelOf(t *testing.T, v *testcluster.Virtual) protocol.Level {
	_, err := testcluster.OpenRelease(t.Context(), v.ConfigOf("a"), 0)
	refusal, ok := errors.AsType[*protocol.LevelError](err)
	if !ok {
		t.Fatalf("got %v, want a LevelError", err)
	}
	return refusal.Level
}

// addBallast writes 4 MiB below "ballast" at the node's present feature level.
func addBallast(t *testing.T, node *cluster.Node) {
	propose := func(kind protocol.Kind, header protocol.Header, body []byte) protocol.Answer {
		answer, err := scenarios.Inside(node).Propose(t.Context(), protocol.AppendCommand(nil, kind, header, body))
		if err != nil || answer.Code != protocol.CodeOK {
			t.Fatalf("%v: %+v, %v", kind, answer, err)
		}
		return answer
	}
	session := propose(protocol.KindOpenSession, protocol.Header{}, nil).Detail
	for i := range uint64(4) {
		set := protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"ballast", fmt.Sprint("part", i)}, Value: tree.BytesValue(make([]byte, 1<<20))}
		body := scenarios.Must(protocol.EncodeBody(protocol.Transaction{Operations: []protocol.Operation{set}}))
		propose(protocol.KindApply, protocol.Header{Session: session, Sequence: i + 1, Floor: i + 1}, body)
	}
}

func TestDataOfEachReleaseBecomesWritableAboveItsLimit(t *testing.T) {
	tier.Long(t)
	for _, release := range scenarios.Must(os.ReadDir(testdata + "/releases")) {
		t.Run(release.Name(), func(t *testing.T) {
			if release.Name() != firstRelease {
				tier.Slow(t)
			}
			upgradeAboveTheLimit(t, release.Name(), false)
		})
		t.Run(release.Name()+" with a member down", func(t *testing.T) { upgradeAboveTheLimit(t, release.Name(), true) })
	}
}

// upgradeAboveTheLimit fills a release's directory at its own feature level, and then opens it with this release.
func upgradeAboveTheLimit(t *testing.T, release string, memberDown bool) {
	dir := testcluster.Unzip(t, filepath.Join(testdata, "releases", release, "bolt.zip"))
	tune := func(cfg *cluster.Config) { cfg.Tune, cfg.Dir, cfg.MemoryBudget = nil, dir, cluster.MinMemoryBudget }
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		ctx := testcluster.Within(t, time.Hour)
		v.Peers = []cluster.Peer{{ID: "a", Address: "a:7000"}}
		level := levelOf(t, v)
		v.Releases = map[string]protocol.Level{"a": level}
		old := v.Start("a")
		scenarios.Must(old.Read(ctx))
		addBallast(t, old)
		want := describeTree(old.Tree())
		content, _, _ := strings.Cut(string(scenarios.MustReadFile(t, filepath.Join(testdata, "releases", release, "bolt.txt"))), "\nquota ")
		_, items, _ := strings.Cut(content, "\nlog: ")
		if items == "" || !strings.Contains(want, items) {
			t.Fatalf("the state lacks the items\n%s", items)
		}
		if memberDown {
			scenarios.Must(0, old.AddMember(ctx, cluster.Peer{ID: "b", Address: "b:7000"}))
		}

		v.Upgrade("a")
		node := v.Nodes["a"]
		v.MustBeAt(uint64(max(level, protocol.MinLevel)))
		if describeTree(node.Tree()) != want {
			t.Error("the upgrade has changed the state")
		}
		_, err := node.Put(ctx, tree.Path{"new"}, 1)
		if !errors.Is(err, cluster.ErrQuota) {
			t.Errorf("a write above the limit: %v", err)
		}
		v.MustApply("a", cluster.Remove(tree.Path{"ballast"}))
		v.MustApply("a", cluster.Put(tree.Path{"new"}, 1))
		checkLifetimes(t, node)
		if memberDown {
			scenarios.Must(0, node.RemoveMember(ctx, "b"))
		}
		v.MustBeAt(uint64(protocol.KnownLevel))
	})
}

func TestOldClusterBecomesWritableWithAVoterDown(t *testing.T) {
	tier.Long(t)
	for _, name := range []string{"0-plain", "3-plain"} {
		testcluster.RunStored(t, name, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.Start("a")
			v.Start("b")
			v.MustApply("b", cluster.Put(tree.Path{"new"}, 1))
			v.MustBeAt(uint64(protocol.MinLevel))
			v.Start("c")
			v.MustBeAt(uint64(protocol.KnownLevel))
			v.Converged()
			const want = `{"new":1,"old":{"0":0,"1":1,"2":2,"3":3,"4":4}}`
			if got := v.Nodes["c"].Tree().Root().Value().String(); got != want {
				t.Errorf("%s: the state is %s, want %s", name, got, want)
			}
		})
	}
}

func TestMemberOfAnOldReleaseKeepsTheOthersFromWriting(t *testing.T) {
	tier.Long(t)
	const advice = "member c runs an older release, or one of its mirrors does; " +
		"stop all members and mirrors and start them with this release, or upgrade through v0.10.0 and v0.11.0"
	testcluster.RunStored(t, "3-plain", nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Releases["c"] = 3
		for _, id := range []string{"c", "b", "a"} {
			v.Start(id)
		}
		for _, leader := range []string{"a", "c"} {
			scenarios.Must(0, v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), leader))
			v.MustBeAt(3)
			for _, id := range []string{"a", "b"} {
				node, ctx := v.Nodes[id], testcluster.Within(t, time.Minute)
				_, written := node.Put(ctx, tree.Path{"new"}, 1)
				_, declared := node.Apply(ctx, cluster.Declare(cluster.Recipe{Path: tree.Path{"r"}, Kind: "mine", Class: cluster.ClassData}))
				_, restored := node.Restore(ctx, cluster.Backup{Tree: tree.New()}, nil)
				for call, err := range map[string]error{
					"Status": node.Status().NotReady, "WaitReady": node.WaitReady(ctx), "Put": written, "Declare": declared, "Restore": restored,
				} {
					if !errors.Is(err, cluster.ErrNotReady) || !strings.Contains(err.Error(), advice) {
						t.Errorf("%s on %s while %s leads: %v", call, id, leader, err)
					}
				}
			}
		}
		_, err := scenarios.Inside(v.Nodes["b"]).Route(t.Context(), v.Leader(), protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil))
		if revision := v.Nodes["a"].Tree().Revision(); err == nil || revision != 5 {
			t.Errorf("the revision is %d, and a forwarded command gives %v", revision, err)
		}
		v.Upgrade("c")
		v.MustApply("a", cluster.Put(tree.Path{"new"}, 1))
		v.MustBeAt(uint64(protocol.KnownLevel))
	})
}

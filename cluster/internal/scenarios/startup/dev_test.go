package startup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

func openUntilCleanup(t *testing.T, cfg cluster.Config) *cluster.Node {
	t.Helper()
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}

func TestDevNodeIsReadyAndKeepsDataOnlyInADirectory(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, cfg := range map[string]cluster.Config{
		"memory": {}, "directory": {Dir: t.TempDir()}, "wal with an ID": {ID: "mine", Dir: t.TempDir(), Storage: wal.Storage},
	} {
		t.Run(name, func(t *testing.T) {
			scenarios.SkipIfUnsupported(t, cfg.Storage)
			cfg.Dev = true
			path := tree.Path{"starts"}
			for start := range 2 {
				node := openUntilCleanup(t, cfg)
				if _, ok := node.Leader(); !ok {
					t.Fatal("Open returned without a leader")
				}
				if _, found := node.Tree().Get(path); found != (start > 0 && cfg.Dir != "") {
					t.Errorf("start %d: found = %v", start, found)
				}
				if _, err := node.Set(t.Context(), path, start); err != nil {
					t.Fatal(err)
				}
				if err := node.Close(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// A bubble's clock stops while a goroutine waits on a socket, so this also shows that there is none.
func TestDevNodeInMemoryExpiresItemsAndTakesSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := openUntilCleanup(t, cluster.Config{Dev: true, SnapshotEntries: 8, TrailingLogs: 2})
		path := tree.Path{"session"}
		if _, err := node.Apply(t.Context(), cluster.Insert(path, 1), cluster.Expire(path, time.Minute)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if _, found := node.Tree().Get(path); found || node.Err() != nil || node.Status().SnapshotIndex == 0 {
			t.Errorf("found = %v, error = %v, status = %+v", found, node.Err(), node.Status())
		}
		if err := node.AddMember(t.Context(), cluster.Peer{ID: "b", Address: "b:1"}); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("AddMember: %v", err)
		}
	})
}

func TestDevNamesConflictingFields(t *testing.T) {
	for field, cfg := range map[string]cluster.Config{
		"Peers":     {Peers: []cluster.Peer{{ID: "dev", Address: "a:1"}}},
		"Join":      {Join: []string{"a:1"}},
		"Discover":  {Discover: func(context.Context) ([]string, error) { return nil, nil }},
		"Advertise": {Advertise: "a:1"},
		"Listen":    {Listen: "a:1"},
		"Nonvoter":  {Nonvoter: true},
		"Storage":   {Storage: wal.Storage},
	} {
		cfg.Dev = true
		if err := cfg.Validate(); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "field "+field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestDevDirectoryGrowsIntoACluster(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dev, path, network := cluster.Config{Dev: true, ID: "a", Dir: t.TempDir()}, tree.Path{"kept"}, memnet.New()
		a := openUntilCleanup(t, dev)
		if _, err := a.Set(t.Context(), path, true); errors.Join(err, a.Close()) != nil {
			t.Fatal(err, a.Err())
		}
		a = openUntilCleanup(t, cluster.Config{
			ID: "a", Dir: dev.Dir, Peers: []cluster.Peer{{ID: "a", Address: "a:1"}}, JoinToken: "secret", Network: network.Host("a"),
		})
		b := openUntilCleanup(t, cluster.Config{
			ID: "b", Dir: t.TempDir(), Join: []string{"a:1"}, Advertise: "b:1", JoinToken: "secret", Network: network.Host("b"),
		})
		if err := b.WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, found := b.Tree().Get(path); !found {
			t.Error("the new member lacks the data written in dev mode")
		}
		if err := errors.Join(b.Close(), a.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := cluster.Open(t.Context(), dev); !errors.Is(err, cluster.ErrWrongIdentity) {
			t.Errorf("dev mode on a member's directory: %v", err)
		}
	})
}

package cluster_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/fsm"
)

// restoringFromDirs gives each member the directory that dirs has for it when it starts.
func restoringFromDirs(dirs map[string]string) func(*cluster.Config) {
	return func(cfg *cluster.Config) { cfg.Backups.RestoreFrom = &backup.Archive{Store: backup.Dir(dirs[cfg.ID])} }
}

func TestMemberOfAnOlderReleaseConfirmsAnEmptyStoreByBeingReady(t *testing.T) {
	shared := t.TempDir()
	dirs := map[string]string{"a": shared, "b": shared, "c": filepath.Join(t.TempDir(), "missing")}
	inVirtualTime(t, 0, restoringFromDirs(dirs), func(t *testing.T, v *virtual) {
		v.releases = map[string]fsm.Level{"c": 4}
		v.peers = []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
		for _, peer := range v.peers {
			v.start(peer.ID)
		}
		time.Sleep(10 * time.Second)
		if err := v.nodes["a"].Status().NotReady; err == nil || !strings.Contains(err.Error(), "member c is starting, or runs an older release") {
			t.Fatalf("got %v", err)
		}
		v.stop("c")
		dirs["c"] = shared
		v.start("c")
		if err := v.nodes["a"].WaitReady(within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		v.upgrade("c")
	})
}

func TestMemberOfAnUnwrittenClusterRestartsWhileAnotherIsDown(t *testing.T) {
	shared := t.TempDir()
	inVirtualTime(t, 3, restoringFromDirs(map[string]string{"a": shared, "b": shared, "c": shared}), func(t *testing.T, v *virtual) {
		time.Sleep(5 * time.Second)
		v.stop("c")
		v.stop("b")
		if err := v.start("b").WaitReady(within(t, 10*time.Second)); err != nil {
			t.Error(err)
		}
		if left, err := os.ReadDir(shared); err != nil || len(left) > 0 {
			t.Errorf("the store holds %v: %v", left, err)
		}
	})
}

package startup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

func shutDown(t *testing.T, v *testcluster.Virtual, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if err := v.Take(id).Shutdown(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
}

// Raft cannot replace lost entries that are in a snapshot, so neither stop of "a" may put them there.
func TestNewerVolumeFollowsTheQuorumAfterShutdowns(t *testing.T) {
	tier.Long(t)
	root, copies := t.TempDir(), t.TempDir()
	testcluster.Run(t, 3, inDirs(root, nil, true), func(t *testing.T, v *testcluster.Virtual) {
		copyVolume := func(id string) {
			shutDown(t, v, id)
			if err := os.CopyFS(filepath.Join(copies, id), os.DirFS(filepath.Join(root, id))); err != nil {
				t.Fatal(err)
			}
		}
		v.LeadBy("a")
		countUp(v, 3)
		for _, id := range []string{"b", "c"} {
			copyVolume(id)
			v.Start(id)
		}
		countUp(v, 80)
		shutDown(t, v, "b", "c") // first, so that no election adds a term to the log of "a"
		copyVolume("a")

		v.Tune = inDirs(copies, nil, true)
		wantCount(t, v.Start("a"), 83)
		shutDown(t, v, "a")
		v.Start("b")
		v.Start("c")
		countUp(v, 1)
		node := v.Start("a")
		if _, err := node.Read(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		wantCount(t, node, 4)
	})
}

package reads

import (
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestMirrorWithLessMemoryPausesUntilTheStateFits(t *testing.T) {
	tier.Long(t)
	part := make([]any, 1000)
	for name, grow := range map[string]func(t *testing.T, leader *cluster.Node){
		"writes": func(t *testing.T, leader *cluster.Node) {
			for i := range 40 {
				scenarios.MustApply(t, leader, cluster.Set(tree.Path{"fill", strconv.Itoa(i)}, part))
			}
		},
		"one write": func(t *testing.T, leader *cluster.Node) {
			scenarios.MustApply(t, leader, cluster.Set(tree.Path{"fill"}, make([]any, 40_000)))
		},
		"a restore": func(t *testing.T, leader *cluster.Node) {
			edit := tree.New().Edit()
			setErr := edit.Set(tree.Path{"fill"}, tree.ArrayValue(make([]tree.Value, 40_000)...))
			if _, err := leader.Restore(t.Context(), cluster.Backup{Tree: edit.Tree()}, nil); errors.Join(setErr, err) != nil {
				t.Fatal(setErr, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				var output scenarios.LogRecorder
				leader, cfg := c.Node(c.Leader()), scenarios.MirrorConfig(c, "small")
				cfg.MemoryBudget, cfg.Logger = cluster.MinMemoryBudget, cluster.Slog(slog.New(slog.NewJSONHandler(&output, nil)))
				mirror, err := cluster.Open(t.Context(), cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer mirror.Close()
				c.Advance(time.Second)
				lines := strings.Join(output.Take(), "\n")
				if m := mirror.Memory(); m.LimitedBy != "small" || m.Limit != 2<<20 || !strings.Contains(lines, "less memory than the members") {
					t.Errorf("the mirror reports %+v, and has logged:\n%s", m, lines)
				}

				grow(t, leader)
				c.Advance(time.Minute)
				if m := mirror.Memory(); m.State > 2*m.Limit || mirror.Err() != nil {
					t.Errorf("the mirror holds %+v, and has the error %v", m, mirror.Err())
				}
				_, writeErr := mirror.Put(t.Context(), scenarios.OrdersPath, 1)
				_, readErr := mirror.Read(testcluster.Within(t, time.Second))
				for _, err := range []error{writeErr, readErr, mirror.Status().NotReady} {
					if scenarios.MustContain(t, err, []string{"too large for this mirror's memory budget"}); errors.Is(err, cluster.ErrNoLeader) {
						t.Errorf("the error blames the leader: %v", err)
					}
				}
				_, err = cluster.Open(testcluster.Within(t, 10*time.Second), cfg)
				scenarios.MustContain(t, err, []string{"give the mirror as much memory as the members"})

				scenarios.MustApply(t, leader, cluster.Remove(tree.Path{"fill"}))
				c.Advance(10 * time.Second)
				if s := mirror.Status(); !s.Ready || s.Digest != leader.Tree().Digest() {
					t.Errorf("after the removal: %+v", s)
				}
			}, scenarios.AcceptMirrors)
		})
	}
}

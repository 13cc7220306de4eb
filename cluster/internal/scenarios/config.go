package scenarios

import (
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
)

// QuickSnapshots makes a member that was down need a snapshot.
func QuickSnapshots(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 2, 1 }

// NoHistory limits nodes to the recent changes in memory.
func NoHistory(cfg *cluster.Config) { cfg.NoHistory = true }

// InZones gives the members a, b and so on the zones in a list, where "-" is none.
func InZones(list string) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		cfg.Zone, cfg.ReplaceAfter = strings.Trim(strings.Fields(list)[cfg.ID[0]-'a'], "-"), 20*time.Second
	}
}

package cluster

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/shared/scheduling"
)

// measureScheduling measures the scheduling delay until the node stops. stretchRaft is nil on a mirror.
func (n *Node) measureScheduling(stretchRaft func(extension time.Duration)) {
	n.tasks.Go(func(ctx context.Context) {
		n.scheduling.Run(ctx, scheduling.Hooks{Updated: stretchRaft, Stall: n.cfg.stall})
	})
}

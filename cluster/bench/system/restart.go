package system

import (
	"context"
	"time"
)

// Shutdown stops the member as a service does.
func (g gstate) Shutdown(ctx context.Context) error { return g.node.Shutdown(ctx) }

// AwaitLeader blocks until the member knows a leader, or ctx is done.
func (e *etcd) AwaitLeader(ctx context.Context) {
	for e.server.Server.Lead() == 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

package cluster

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// droppedLeaveInterval is the least time between two log lines, since thousands of items can expire at once.
const droppedLeaveInterval = 10 * time.Second

// droppedLeaves counts and logs the failures of [OnLeave] operations, which no caller receives.
type droppedLeaves struct {
	total atomic.Uint64
	// logged is the time of the last log line. Only the apply goroutine uses it.
	logged time.Time
}

func (d *droppedLeaves) report(log hclog.Logger, err error) {
	total := d.total.Add(1)
	if time.Since(d.logged) >= droppedLeaveInterval {
		d.logged = time.Now()
		log.Warn("on-leave operations of a deleted item were not applied", "error", err, "total", total)
	}
}

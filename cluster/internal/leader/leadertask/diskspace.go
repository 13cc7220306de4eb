package leadertask

import (
	"context"
	"maps"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
)

// reportLifetime is how long a report counts. It exceeds the longest interval between two checks of a
// disk, and lets writes resume within 2 s after space is freed.
const reportLifetime = 1500 * time.Millisecond

// DiskQuorum knows on the leader whether a quorum of voters has disk space. Only members whose disk is full
// report, so a healthy cluster pays nothing.
type DiskQuorum struct {
	component.Env
	// Full reports whether this member's disk is full.
	Full func() bool
	// LastContact returns the time of a member's last response to Raft.
	LastContact func(id string) time.Time

	mu sync.Mutex
	// reported holds the time of each member's last report.
	reported map[string]time.Time
}

// Report tells the leader that this member's disk is full. The caller repeats it while that is so.
func (t *DiskQuorum) Report(ctx context.Context) {
	if leader, _, _ := t.Leaders.Current(); leader != "" && leader != t.Self {
		ctx, cancel := context.WithTimeout(ctx, reportLifetime)
		defer cancel()
		_, _ = t.Peers.Call(ctx, leader, peer.KindDiskFull, nil) // the next report is the retry
	}
}

// Serve records a member's report.
func (t *DiskQuorum) Serve(_ context.Context, from string, _ []byte) ([]byte, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reported == nil {
		t.reported = make(map[string]time.Time)
	}
	t.reported[from] = time.Now()
	return nil, nil
}

// Lost reports whether a disk is full, and the reachable voters with space are no quorum. Producers
// would then use up the space that consumers need. It is meaningful only on the leader.
func (t *DiskQuorum) Lost() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.reported, func(_ string, at time.Time) bool { return time.Since(at) >= reportLifetime })
	if len(t.reported) == 0 && !t.Full() {
		return false
	}
	voters, spacious := t.Members.Voters(), 0
	for _, id := range voters {
		if t.hasSpace(id) {
			spacious++
		}
	}
	return spacious <= len(voters)/2
}

// hasSpace reports whether a voter can store more entries. t.mu must be held.
func (t *DiskQuorum) hasSpace(id string) bool {
	if id == t.Self {
		return !t.Full()
	}
	_, full := t.reported[id]
	// A new leader has not heard from every voter yet.
	return !full && min(time.Since(t.LastContact(id)), t.Leaders.SinceChange()) < t.ElectionTimeout
}

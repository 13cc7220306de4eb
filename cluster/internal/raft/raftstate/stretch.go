package raftstate

import (
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/scheduling"
)

// Stretch makes Raft's heartbeat timeout, election timeout and lease longer than configured, by extension or
// at most scheduling.MaxLeaderExtension. Only availability depends on them. Stretch must be called repeatedly,
// because it does nothing before Raft has started, and may postpone a reduction.
func (ref *Ref) Stretch(extension time.Duration) {
	ref.reloading.Lock()
	defer ref.reloading.Unlock()
	r, change := ref.raft.Load(), min(extension, scheduling.MaxLeaderExtension)-ref.extension
	if r == nil || change == 0 {
		return
	}
	config := r.ReloadableConfig()
	if change < 0 {
		// Each reduction restarts a candidate's timer, which runs for up to two election timeouts.
		if r.State() == raft.Candidate && time.Since(ref.reduced) < 2*config.ElectionTimeout {
			return
		}
		ref.reduced = time.Now()
	}
	// Raft requires that the lease never exceeds the heartbeat timeout, so the lease shrinks first and grows last.
	if !changeLease(r, min(change, 0)) {
		return
	}
	config.HeartbeatTimeout += change
	config.ElectionTimeout += change
	_ = r.ReloadConfig(config) // the three values keep their order, and are at least the configured ones
	changeLease(r, max(change, 0))
	ref.extension += change
}

// changeLease adds to the leader's lease, which Raft reads at each check but does not offer to reload. This is the
// only place that touches an unexported field of Raft. It returns false if the program's release of Raft lacks the field.
// The caller must hold Ref.reloading.
func changeLease(r *raft.Raft, change time.Duration) bool {
	field := reflect.ValueOf(r).Elem().FieldByName("conf")
	if !field.IsValid() || field.Type() != reflect.TypeFor[atomic.Value]() {
		return false
	}
	stored := (*atomic.Value)(field.Addr().UnsafePointer())
	config, ok := stored.Load().(raft.Config)
	if ok {
		config.LeaderLeaseTimeout += change
		stored.Store(config)
	}
	return ok
}

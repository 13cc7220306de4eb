package mirror

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/fsm"
)

// A mirror's budget does not limit the cluster, or any mirror could stop all writers. A mirror with
// less memory than the members can therefore be outgrown. It then stops following and reports that,
// and keeps serving its last state. Once the cluster's state has shrunk it loads a snapshot, because
// the log leads through the sizes that did not fit.

// stateSize is the memory that a state needs.
type stateSize struct {
	// Memory is fsm.State.Memory, and Staged is the encoded size of a backup that is about to be restored.
	Memory int64 `json:"memory"`
	Staged int64 `json:"staged,omitempty"`
}

func sizeOf(state fsm.State) stateSize { return stateSize{state.Memory(), int64(state.Staged())} }

// checkFits returns an error if a state is too large for this mirror, and records that for the
// mirror's status. A state may use twice the mirror's limit, or half of that while it replaces another.
func (f *Follower) checkFits(budgets map[string]int64, size stateSize, replacing bool) error {
	own, cluster := f.Limits(budgets)
	needs, room := max(size.Memory, min(size.Memory+size.Staged*account.RestoreGrowth, cluster)), 2*own
	if replacing {
		room = own
	}
	if own >= cluster || needs <= room {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.outgrown = errOutgrown
	return fmt.Errorf("%w: it needs up to %d bytes, and may use %d; give the mirror as much memory as the members, or remove data", errOutgrown, needs, room)
}

// errOutgrown has no figures, because a readiness probe shows it to anyone.
var errOutgrown = errors.New("the cluster's state is too large for this mirror's memory budget")

// Outgrown returns an error while the mirror follows no member because the state is too large.
func (f *Follower) Outgrown() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.upstream != nil {
		return nil
	}
	return f.mu.outgrown
}

// checkEntry returns an error if the state may be too large after the batch and entry.
func (r *receiver) checkEntry(entry *raft.Log) error {
	own, cluster := r.Limits(r.budgets)
	if own >= cluster || entry.Type != raft.LogCommand {
		return nil
	}
	var growth stateSize
	commands, _ := fsm.DecodeEntry(entry.Data) // the state machine reports a corrupt entry
	for _, command := range commands {
		if g := fsm.CommandGrowth(command); len(command) > 0 && fsm.Kind(command[0]) == fsm.KindStage {
			growth.Staged += int64(g.Values)
		} else {
			growth.Memory += int64(g.Values) + int64(g.Lifetimes)
		}
	}
	// Overwrites count as growth too, so a long batch must not be judged as a whole.
	if r.growth.Memory+r.growth.Staged*account.RestoreGrowth > own/16 {
		r.apply()
	}
	r.growth = stateSize{r.growth.Memory + growth.Memory, r.growth.Staged + growth.Staged}
	size := sizeOf(r.Machine.State())
	return r.checkFits(r.budgets, stateSize{size.Memory + r.growth.Memory, size.Staged + r.growth.Staged}, false)
}

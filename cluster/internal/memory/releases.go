package memory

import (
	"context"
	"errors"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/shares"
	"example.com/gstate/transport"
)

// Releases store the same state in different amounts of memory, so during an upgrade the member with
// the smallest budget need not be the fullest. Of any two releases, the newer one knows the older one's
// fsm.MemoryModel, and translates:
//
//   - A newer leader admits a command only if it fits under each member's model and budget (Bounds).
//   - A newer member that stores more than an older leader counts reports a lower budget (budgetFor).
//
// The leader does not ask the members for their usage instead. The first three releases cannot report
// it, a member that is down cannot either, and fast writers would fill a member between two reports.

// Bound is the memory limit of the members that store the state by one model.
type Bound struct {
	Usage
	Model fsm.MemoryModel
}

// Bounds returns the limits that state must keep. The first is this release's, under the smallest
// budget. Each older release in the cluster adds one. Bounds does not block.
func (m *Monitor) Bounds(state fsm.State) []Bound {
	bounds := []Bound{m.ownBound(state)}
	if state.Level >= fsm.KnownLevel {
		return bounds
	}
	configuration, _, _ := m.Members.Committed()
	budgets := m.budgets.load()
	for _, server := range configuration.Servers {
		id := string(server.ID)
		model := fsm.MemoryModel(m.releaseOf(id, state).withMirrors)
		if model >= bounds[0].Model {
			continue
		}
		// A member without a known budget is assumed to have as much memory as the smallest voter.
		limit := bounds[0].Limit
		if budget, known := budgets[id]; known {
			limit = shares.StateLimit(budget)
		}
		b := Bound{Usage{Budget: int64(m.Budget), State: model.State(state), Limit: limit, LimitedBy: id, OlderRelease: true}, model}
		if i := slices.IndexFunc(bounds, func(other Bound) bool { return other.Model == model }); i < 0 {
			bounds = append(bounds, b)
		} else if limit < bounds[i].Limit {
			bounds[i] = b
		}
	}
	for _, b := range bounds[1:] {
		m.recordExcess(b)
	}
	return bounds
}

// Overflow returns the most memory that t adds under any of the bounds, if no other command runs beside
// it. It also returns an error for the first bound that t would exceed, or nil.
func Overflow(bounds []Bound, state fsm.State, t fsm.Transaction) (growth int64, full *fsm.QuotaError) {
	for _, b := range bounds {
		adds := b.Model.Delta(state, t).Alone
		if growth = max(growth, adds); full == nil && adds > 0 && adds > b.free() {
			full = b.Full(b.State + adds)
		}
	}
	return growth, full
}

// budgetFor returns the budget that this node reports to a leader. If an older leader counts less than
// this node stores, the budget leaves that leader as much free memory as this node has. The leader's limit
// never falls below the leader's count, because a leader below level 4 would then reject locks.
func (m *Monitor) budgetFor(leader string) uint64 {
	state := m.Applied.State()
	release := m.releaseOf(leader, state).own
	if release >= fsm.KnownLevel {
		return m.Budget
	}
	counted, stored := fsm.MemoryModel(release).Counted(state), fsm.MemoryModel(fsm.KnownLevel).State(state)
	own := shares.StateLimit(int64(m.Budget))
	if limit := counted + max(own-stored, 0); limit < own {
		return uint64(max(shares.BudgetFor(limit), shares.MinBudget))
	}
	return m.Budget
}

// release identifies the releases that run at one member by their highest feature levels.
type release struct {
	// own is the member's, and withMirrors the lowest among the member and its connected mirrors.
	own, withMirrors fsm.Level
}

// releases holds the release that each member last reported. Every node polls for itself, so that
// it can check a restore, report the limit, and take over as leader.
type releases struct {
	mu   sync.Mutex
	byID map[string]release
}

// releaseOf returns the oldest release that a member may run. No member is older than the cluster's
// feature level, so that is the answer for one that has not responded since this node started. At level 0,
// such a member has most likely never run, and is assumed to have this release.
func (m *Monitor) releaseOf(id string, state fsm.State) release {
	m.releases.mu.Lock()
	defer m.releases.mu.Unlock()
	r, known := m.releases.byID[id]
	if !known && (id == m.Self || state.Level == 0) {
		return release{fsm.KnownLevel, fsm.KnownLevel}
	}
	return release{max(r.own, state.Level), max(r.withMirrors, state.Level)}
}

// pollReleases asks all members for their releases, unless the feature level shows that none is older
// than this node. A member that does not respond keeps its last one.
func (m *Monitor) pollReleases(ctx context.Context) {
	if m.Applied.State().Level >= fsm.KnownLevel {
		return
	}
	configuration, _, _ := m.Members.Committed()
	members := membership.IDs(configuration)
	m.releases.mu.Lock()
	current := make(map[string]release, len(members))
	for _, id := range members {
		if r, known := m.releases.byID[id]; known {
			current[id] = r
		}
	}
	m.releases.byID = current
	m.releases.mu.Unlock()
	_, _ = peer.All(ctx, m.Peers, members, func(ctx context.Context, id string) error {
		r, err := m.askRelease(ctx, id)
		if err == nil {
			m.releases.mu.Lock()
			defer m.releases.mu.Unlock()
			m.releases.byID[id] = r
		}
		return err
	})
}

func (m *Monitor) askRelease(ctx context.Context, id string) (release, error) {
	var level uint64
	err := m.Peers.CallNumbers(ctx, id, peer.KindLevel, nil, &level)
	r := release{fsm.Level(level), fsm.Level(level)}
	if err != nil || r.withMirrors >= fsm.KnownLevel {
		return r, err
	}
	response, err := m.Peers.Call(ctx, id, peer.KindVersion, nil)
	if failed, ok := errors.AsType[*transport.CallError](err); ok && failed.Reached() {
		return r, nil // the first release has no such RPC, and no mirrors
	} else if err != nil {
		return r, err
	}
	level, _, err = peer.DecodeVersion(response)
	r.own = fsm.Level(level)
	return r, err
}

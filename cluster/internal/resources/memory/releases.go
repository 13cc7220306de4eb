package memory

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/shares"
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
		model := fsm.MemoryModel(m.releases.Oldest(m.Self, id, state).WithMirrors)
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
	release := m.releases.Oldest(m.Self, leader, state).Own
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

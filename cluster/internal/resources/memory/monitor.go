// Package memory keeps the state within the memory of the member with the smallest budget.
package memory

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/resources/sizes"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

// Every member holds the whole state, so a state that outgrows one member's memory
// kills that member again at every restart. Each node therefore has a memory budget,
// the leader collects the voters' budgets, and it rejects writes that would grow the
// state beyond a share of the smallest one (write_admission.go).

const (
	// WarningShare is the fraction of the limit from which a node logs a warning.
	WarningShare = 0.8
	// memoryCheck is how often the leader polls the budgets and a node checks its usage.
	memoryCheck = 5 * time.Second
)

// Usage has the fields of cluster.Memory.
type Usage struct {
	Budget, State, Limit int64
	LimitedBy            string
	// wideSavings is by how much the tree counts less than by tree.Internals.NarrowMemory.
	wideSavings int64
}

// Full returns the error for a write that would grow the state to the given size.
func (u Usage) Full(would int64) *protocol.QuotaError {
	return &protocol.QuotaError{What: protocol.QuotaMemory, Would: uint64(would), Limit: uint64(u.Limit), Member: u.LimitedBy}
}

// Headroom is how far a restore may exceed Limit, so that a full cluster's backup fits.
func (u Usage) Headroom() int64 { return u.Limit / 16 }

// Monitor exchanges the members' budgets, and derives the limit of the state from them.
type Monitor struct {
	component.Env
	// Mirror reports that this node's budget limits only its own copy of the state.
	Mirror bool
	// Budget is Config.MemoryBudget.
	Budget  uint64
	budgets budgets
	// excess is the largest state that this node has held above the limit and its headroom.
	excess atomic.Int64
}

// Usage returns the size of the state and the limit that the cluster enforces. It does not block.
func (m *Monitor) Usage() Usage { return m.UsageOf(m.Applied.State()) }

// UsageOf is like Usage for a state that this node has applied.
func (m *Monitor) UsageOf(state fsm.State) Usage {
	u := Usage{Budget: int64(m.Budget), State: state.Memory(), LimitedBy: m.Self}
	u.wideSavings = tree.Internals.NarrowMemory(state.Tree.Root()) - state.Tree.Root().Memory()
	smallest := u.Budget
	if id, budget := m.budgets.smallest(); id != "" && (budget < smallest || m.Mirror) {
		u.LimitedBy, smallest = id, budget
	}
	u.Limit = shares.StateLimit(smallest)
	if u.State > m.restoreLimit(u) {
		m.excess.Store(u.State) // a concurrent call may store a slightly older size
	}
	return u
}

// RestoreLimit returns the size of the largest backup that may be restored. That is the limit with its
// headroom, unless an upgrade or a lower budget has left a larger state: its backup must fit too.
func (m *Monitor) RestoreLimit() int64 { return m.restoreLimit(m.Usage()) }

func (m *Monitor) restoreLimit(u Usage) int64 { return max(u.Limit+u.Headroom(), m.excess.Load()) }

// CheckUpgrade returns an error if the state exceeds the limit and its room, in which case the operator may
// want to return to an earlier release. Any full cluster that uses recipes is within the room, under either
// release. A leader first asks for the budgets, because members that were just upgraded may not have reported one.
func (m *Monitor) CheckUpgrade(ctx context.Context) error {
	if leader, _, _ := m.Leaders.Current(); leader == m.Self && m.Usage().State > shares.StateLimit(shares.MinBudget) {
		m.pollBudgets(ctx)
	}
	u := m.Usage()
	if u.State <= u.Limit+u.Room() {
		return nil
	}
	return fmt.Errorf("the state takes %d bytes of memory, above the limit of %d that the budget of member %s allows; remove data or raise the memory budget",
		u.State, u.Limit, u.LimitedBy)
}

// ReadLimit returns the size of the largest backup that this node may decode.
func (m *Monitor) ReadLimit() int64 {
	if own := shares.StateLimit(int64(m.Budget)); m.Mirror && own < m.Usage().Limit {
		return own
	}
	return m.RestoreLimit()
}

// OwnUsage is like Usage, but on a mirror with less memory left than the members it has the mirror's limit.
func (m *Monitor) OwnUsage() Usage {
	u := m.Usage()
	if limit := shares.StateLimit(u.Budget); limit < u.Limit {
		u.Limit, u.LimitedBy = limit, m.Self
	}
	return u
}

// Limits returns the size of the state that this node's budget allows, and that which the given
// budgets of the voters allow.
func (m *Monitor) Limits(budgets map[string]int64) (own, cluster int64) {
	smallest := int64(Unlimited)
	for _, budget := range budgets {
		smallest = min(smallest, budget)
	}
	return shares.StateLimit(int64(m.Budget)), shares.StateLimit(smallest)
}

// budgets holds the memory budgets that the voters last reported. The leader sends
// its copy to all members, so the next leader knows the budget of a voter that is down.
type budgets struct {
	mu sync.Mutex
	// byID is replaced, never modified.
	byID map[string]int64
}

func (b *budgets) load() map[string]int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byID
}

func (b *budgets) update(change func(byID map[string]int64)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	byID := make(map[string]int64, len(b.byID))
	maps.Copy(byID, b.byID)
	change(byID)
	b.byID = byID
}

// smallest returns the voter with the smallest budget, or "" if none is known.
func (b *budgets) smallest() (id string, budget int64) {
	for other, otherBudget := range b.load() {
		if id == "" || otherBudget < budget || otherBudget == budget && other < id {
			id, budget = other, otherBudget
		}
	}
	return id, budget
}

// Run polls the members' budgets while this node leads. It logs
// when the state approaches its limit.
func (m *Monitor) Run(ctx context.Context) {
	ticker := time.NewTicker(memoryCheck)
	defer ticker.Stop()
	for warned, exceeded, warnedOfBudget := false, false, false; ; {
		leader, _, elected := m.Leaders.Current()
		_, _, reconfigured := m.Members.Committed()
		if !m.Mirror && leader == m.Self && m.pollBudgets(ctx) {
			m.pollBudgets(ctx) // sends the updated budgets to the members
		}
		u := m.Usage()
		if id, budget := m.budgets.smallest(); m.Mirror && u.Budget < budget && !warnedOfBudget {
			warnedOfBudget = true
			m.Log.Warn("this mirror has less memory than the members; it stops following if the state exceeds twice its limit",
				"budget", u.Budget, "limit", shares.StateLimit(u.Budget), "member", id, "member_budget", budget)
		}
		low := float64(u.State) >= WarningShare*float64(u.Limit)
		if low && !warned {
			m.Log.Warn("memory is low; writes that grow the state are rejected at the limit", "state_bytes", u.State, "limit", u.Limit, "limited_by", u.LimitedBy,
				"largest", sizes.SummaryText(m.Applied.Tree()))
		} else if warned && !low {
			m.Log.Info("memory has recovered", "state_bytes", u.State, "limit", u.Limit)
		}
		above := u.State > u.Limit+u.Headroom()
		if above && !exceeded {
			m.Log.Warn("the state exceeds the memory limit; writes that grow it are rejected until you remove data or raise the memory budget",
				"state_bytes", u.State, "limit", u.Limit, "limited_by", u.LimitedBy,
				"largest", sizes.SummaryText(m.Applied.Tree()))
		}
		warned, exceeded = low, above
		select {
		case <-ticker.C:
		case <-elected:
		case <-reconfigured:
		case <-ctx.Done():
			return
		}
	}
}

// pollBudgets sends the known budgets to all members and records the voters' own. It
// reports whether anything has changed. A voter that does not respond
// keeps its last budget or has none.
func (m *Monitor) pollBudgets(ctx context.Context) (changed bool) {
	before := m.budgets.load()
	configuration, _, _ := m.Members.Committed()
	voters := storage.Voters(configuration)
	m.budgets.update(func(byID map[string]int64) {
		byID[m.Self] = int64(m.Budget)
		maps.DeleteFunc(byID, func(id string, _ int64) bool { return !slices.Contains(voters, id) })
	})
	request, _ := json.Marshal(m.budgets.load()) // a map of integers always marshals
	_, _ = peer.All(ctx, m.Peers, configuration.Servers, func(ctx context.Context, server raft.Server) error {
		if server.ID == raft.ServerID(m.Self) {
			return nil
		}
		var budget uint64
		err := m.Peers.CallNumbers(ctx, string(server.ID), peer.KindMemory, request, &budget)
		if err == nil && server.Suffrage == raft.Voter && int64(budget) >= shares.MinBudget {
			m.budgets.update(func(byID map[string]int64) { byID[string(server.ID)] = int64(budget) })
		}
		return err
	})
	return !maps.Equal(before, m.budgets.load())
}

// Serve adopts the leader's list of budgets and returns this node's own.
func (m *Monitor) Serve(_ context.Context, from string, body []byte) ([]byte, error) {
	var known map[string]int64
	if err := json.Unmarshal(body, &known); err != nil {
		return nil, fmt.Errorf("%w: memory budgets: %w", tree.ErrCorrupt, err)
	}
	maps.DeleteFunc(known, func(id string, budget int64) bool { return id == m.Self || budget < shares.MinBudget })
	if leader, _, _ := m.Leaders.Current(); leader == from || leader == "" {
		m.SetBudgets(known)
	}
	return peer.EncodeNumbers(m.Budget), nil
}

// Budgets returns the voters' budgets by ID. The caller must not modify the map.
func (m *Monitor) Budgets() map[string]int64 { return m.budgets.load() }

// SetBudgets replaces the voters' budgets. A mirror calls it, because the leader does not poll mirrors.
func (m *Monitor) SetBudgets(budgets map[string]int64) {
	m.budgets.update(func(byID map[string]int64) {
		clear(byID)
		maps.Copy(byID, budgets)
	})
}

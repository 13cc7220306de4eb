// Package memory keeps the state within the memory of the smallest voter.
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

	"example.com/gstate/cluster/internal/component"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/tree"
)

// Every member holds the whole state, so a state that outgrows one member's memory
// kills that member again at every restart. Each node therefore has a memory budget,
// the leader collects the voters' budgets, and it rejects writes that would grow the
// state beyond a share of the smallest one (limiter.go).

const (
	// MinBudget is the smallest valid Config.MemoryBudget.
	MinBudget = 16 << 20
	// memoryReserve is the part of a budget that an idle process needs.
	memoryReserve = 16 << 20
	// stateCopies is the budget divided by the state's limit. A restore holds the old
	// state and about two copies of the new one, and the fourth share is for the change
	// history, queues, requests and the garbage collector.
	stateCopies = 4
	// memoryWarning is the fraction of the limit from which a node logs a warning.
	memoryWarning = 0.8
	// memoryCheck is how often the leader polls the budgets and a node checks its usage.
	memoryCheck = 5 * time.Second
)

// StateLimit returns the size of the state that a budget allows.
func StateLimit(budget int64) int64 {
	return max((budget-memoryReserve)/stateCopies, budget/(2*stateCopies))
}

// WorkLimit returns the capacity of the account of a node with the given budget.
func WorkLimit(budget int64) int64 { return StateLimit(budget) / 2 * 3 }

// Usage is cluster.Memory.
type Usage struct {
	Budget, State, Limit int64
	LimitedBy            string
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
func (m *Monitor) Usage() Usage {
	u := Usage{Budget: int64(m.Budget), State: m.Applied.State().Memory(), LimitedBy: m.Self}
	smallest := u.Budget
	if id, budget := m.budgets.smallest(); id != "" && (budget < smallest || m.Mirror) {
		u.LimitedBy, smallest = id, budget
	}
	u.Limit = StateLimit(smallest)
	if u.State > u.Limit+u.Headroom() && u.State > m.excess.Load() {
		m.excess.Store(u.State) // a concurrent call may store a slightly older size
	}
	return u
}

// RestoreLimit returns the size of the largest backup that may be restored. That is the limit with its
// headroom, unless an upgrade or a lower budget has left a larger state: its backup must fit too.
func (m *Monitor) RestoreLimit() int64 {
	u := m.Usage()
	return max(u.Limit+u.Headroom(), m.excess.Load())
}

// CheckUpgrade returns an error if the state exceeds the limit, in which case the operator may want to
// return to an earlier release. It does not count garbage, which only a higher feature level frees. A
// leader first asks for the budgets, because members that were just upgraded may not have reported one.
func (m *Monitor) CheckUpgrade(ctx context.Context) error {
	if leader, _, _ := m.Leaders.Current(); leader == m.Self && m.Usage().State > StateLimit(MinBudget) {
		m.pollBudgets(ctx)
	}
	u := m.Usage()
	if u.State <= u.Limit || u.State-m.Applied.State().Garbage() <= u.Limit {
		return nil
	}
	return fmt.Errorf("the state takes %d bytes of memory, above the limit of %d that the budget of member %s allows; remove data or raise the memory budget",
		u.State, u.Limit, u.LimitedBy)
}

// ReadLimit returns the size of the largest backup that this node may decode.
func (m *Monitor) ReadLimit() int64 {
	if u := m.OwnUsage(); m.Mirror && u.Limit < m.Usage().Limit {
		return u.Limit
	}
	return m.RestoreLimit()
}

// OwnUsage is like Usage, but on a mirror with less memory than the members it has the mirror's limit.
func (m *Monitor) OwnUsage() Usage {
	u := m.Usage()
	if own := StateLimit(u.Budget); own < u.Limit {
		u.Limit, u.LimitedBy = own, m.Self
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
	return StateLimit(int64(m.Budget)), StateLimit(smallest)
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

// Run polls the budgets while this node leads, and logs when the state
// approaches its limit.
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
				"budget", u.Budget, "limit", StateLimit(u.Budget), "member", id, "member_budget", budget)
		}
		low := float64(u.State) >= memoryWarning*float64(u.Limit)
		if low && !warned {
			m.Log.Warn("memory is low; writes that grow the state are rejected at the limit", "state_bytes", u.State, "limit", u.Limit, "limited_by", u.LimitedBy)
		} else if warned && !low {
			m.Log.Info("memory has recovered", "state_bytes", u.State, "limit", u.Limit)
		}
		above := u.State > u.Limit+u.Headroom()
		if above && !exceeded {
			m.Log.Warn("the state exceeds the memory limit; writes that grow it are rejected until you remove data or raise the memory budget",
				"state_bytes", u.State, "limit", u.Limit, "limited_by", u.LimitedBy)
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
		if err == nil && server.Suffrage == raft.Voter && int64(budget) >= MinBudget {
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
	maps.DeleteFunc(known, func(id string, budget int64) bool { return id == m.Self || budget < MinBudget })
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

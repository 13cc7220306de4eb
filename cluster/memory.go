package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"sync"
	"time"

	"example.com/gstate/fsm"
)

// Every member holds the whole state, so a state that outgrows one member's memory
// kills that member again at every restart. Each node therefore has a memory budget,
// the leader collects the voters' budgets, and it rejects writes that would grow the
// state beyond a share of the smallest one (growth.go).

const (
	// MinMemoryBudget is the smallest valid Config.MemoryBudget.
	MinMemoryBudget = 16 << 20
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

// Memory compares the size of the state with the memory available for it. All
// figures are in bytes.
type Memory struct {
	// Budget is this node's memory budget; see Config.MemoryBudget.
	Budget int64
	// State is the estimated heap size of the items and their lifetimes. It is the same
	// on all nodes at the same point in the log.
	State int64
	// Limit is the size beyond which State may not grow: about a quarter of the
	// smallest budget among this node and the voters.
	Limit int64
	// LimitedBy is the ID of the member with that budget.
	LimitedBy string
}

// Share returns State as a fraction of Limit. From 1 on, writes that grow the state
// fail with [ErrQuota].
func (m Memory) Share() float64 { return float64(m.State) / float64(m.Limit) }

// headroom is how far new leases may exceed Limit, so that locks and elections work
// in a full cluster. Restores may too, so that a full cluster's backup fits.
func (m Memory) headroom() int64 { return m.Limit / 16 }

// Memory returns the size of this node's state and its limit. It does not block.
func (n *Node) Memory() Memory {
	m := Memory{Budget: int64(n.cfg.MemoryBudget), State: n.applied.State().Memory(), LimitedBy: n.cfg.ID}
	smallest := m.Budget
	if id, budget := n.budgets.smallest(); id != "" && budget < smallest {
		m.LimitedBy, smallest = id, budget
	}
	m.Limit = max((smallest-memoryReserve)/stateCopies, smallest/(2*stateCopies))
	return m
}

// memoryShare returns the budget divided by parts, within the given bounds. It sizes
// the buffers that are too large for a small node.
func (c Config) memoryShare(parts uint64, least, most int) int {
	return int(min(max(c.MemoryBudget/parts, uint64(least)), uint64(most)))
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
	for other, its := range b.load() {
		if id == "" || its < budget || its == budget && other < id {
			id, budget = other, its
		}
	}
	return id, budget
}

// watchMemory polls the budgets while this node leads, and logs when the state
// approaches its limit.
func (n *Node) watchMemory(ctx context.Context) {
	ticker := time.NewTicker(memoryCheck)
	defer ticker.Stop()
	for warned := false; ; {
		leader, _, elected := n.leadership.current()
		_, _, reconfigured := n.members.committed()
		if leader == n.cfg.ID && n.pollBudgets(ctx) {
			n.pollBudgets(ctx) // sends the updated budgets to the members
		}
		m := n.Memory()
		low := m.Share() >= memoryWarning
		if low && !warned {
			n.log.Warn("memory is low; writes that grow the state are rejected at the limit", "state_bytes", m.State, "limit", m.Limit, "limited_by", m.LimitedBy)
		} else if warned && !low {
			n.log.Info("memory has recovered", "state_bytes", m.State, "limit", m.Limit)
		}
		warned = low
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
// reports whether anything has changed. A voter that does not respond, as older
// releases do not, keeps its last budget or has none.
func (n *Node) pollBudgets(ctx context.Context) (changed bool) {
	before := n.budgets.load()
	members := n.Members()
	voters := make(map[string]bool)
	for _, member := range members {
		voters[member.ID] = member.Voter
	}
	n.budgets.update(func(byID map[string]int64) {
		byID[n.cfg.ID] = int64(n.cfg.MemoryBudget)
		maps.DeleteFunc(byID, func(id string, _ int64) bool { return !voters[id] })
	})
	request, _ := json.Marshal(n.budgets.load()) // a map of integers always marshals
	_, _ = askEach(ctx, n, members, func(ctx context.Context, member Member) error {
		if member.Self {
			return nil
		}
		var budget uint64
		response, err := n.transport.Call(ctx, member.ID, kindMemory, request)
		if err == nil {
			err = decodeNumbers(response, &budget)
		}
		if err == nil && member.Voter && int64(budget) >= MinMemoryBudget {
			n.budgets.update(func(byID map[string]int64) { byID[member.ID] = int64(budget) })
		}
		return err
	})
	return !maps.Equal(before, n.budgets.load())
}

// serveMemory adopts the leader's list of budgets and returns this node's own.
func (n *Node) serveMemory(_ context.Context, from string, body []byte) ([]byte, error) {
	var known map[string]int64
	if err := json.Unmarshal(body, &known); err != nil {
		return nil, fmt.Errorf("%w: memory budgets: %w", ErrCorrupt, err)
	}
	maps.DeleteFunc(known, func(id string, budget int64) bool { return id == n.cfg.ID || budget < MinMemoryBudget })
	if leader, _, _ := n.leadership.current(); leader == from || leader == "" {
		n.budgets.update(func(byID map[string]int64) {
			clear(byID)
			maps.Copy(byID, known)
		})
	}
	return encodeNumbers(n.cfg.MemoryBudget), nil
}

// ReadBackup is like the function [ReadBackup], but stops reading as soon as the
// backup is too large for [Node.Restore] on this cluster, before it has exhausted this
// node's memory. The error then matches [ErrQuota].
func (n *Node) ReadBackup(r io.Reader) (Backup, error) {
	m := n.Memory()
	return backupOf(fsm.DecodeBackupWithin(r, m.Limit+m.headroom()))
}

// checkFits returns an error if the state in b exceeds the memory limit.
func (n *Node) checkFits(b Backup) error {
	m, needs := n.Memory(), fsm.Backup{Tree: b.Tree, Lives: b.lifetimes}.Memory()
	if needs <= m.Limit+m.headroom() {
		return nil
	}
	return fmt.Errorf("the backup needs %d bytes of memory, too much for member %s: %w",
		needs, m.LimitedBy, &QuotaError{What: fsm.QuotaMemory, Would: uint64(needs), Limit: uint64(m.Limit)})
}

func (n *Node) memoryMetrics() []Metric {
	m := n.Memory()
	return []Metric{
		gauge("gstate_memory_budget_bytes", "Memory budget of this node.", m.Budget),
		gauge("gstate_memory_state_bytes", "Estimated memory taken by the items and their lifetimes.", m.State),
		gauge("gstate_memory_limit_bytes", "Size of the state in memory at which writes that grow it are rejected.", m.Limit),
	}
}

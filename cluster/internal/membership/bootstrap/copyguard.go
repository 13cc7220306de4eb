package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/tree"
)

// keyLocation is the stable store key of the location.
var keyLocation = []byte("Location")

// location records where a data directory has run.
type location struct {
	// Address is where the member first started, or last caught up with a leader.
	Address string `json:"address"`
	// Former is the address before the last move, if there was one.
	Former string `json:"former,omitempty"`
	// Original is where a second process of the member was found. A peer that has this address for the
	// member follows another history, even while that process restarts.
	Original string `json:"original,omitempty"`
	// Copy reports that the directory must not start again.
	Copy bool `json:"copy,omitempty"`
}

// CopyGuard keeps a copy of a data directory from running beside its original. Both have the same ID,
// identity and certificate, so only their addresses and start times tell them apart. DESIGN.md has the rules.
type CopyGuard struct {
	starter *Starter
	// initial is the location at the start.
	initial location
	// restarted reports that the member started with a log. Readmission checks a member without one.
	restarted bool
	// moving reports that the directory did not last run at this address, or has no record of that.
	moving bool
	// former is the address that the member has left, or "".
	former string
	// caughtUp is set once this process has caught up with a leader.
	caughtUp atomic.Bool
	// original is location.Original, which may not be stored yet.
	original atomic.Value
	// cleared is the set of peer addresses that checkPeer has accepted.
	cleared sync.Map
	// storing is a semaphore that guards stored, and is held during the write to the disk.
	storing chan struct{}
	stored  location
}

// NewCopyGuard reads the directory's location. It fails if the directory is a known copy.
func NewCopyGuard(s *Starter) (*CopyGuard, error) {
	g := &CopyGuard{starter: s, restarted: s.hasLog(), storing: make(chan struct{}, 1)}
	encoded, err := s.Stores.Stable().Get(keyLocation)
	if err == nil && len(encoded) > 0 && g.restarted {
		err = json.Unmarshal(encoded, &g.initial)
	}
	if err != nil {
		return nil, fmt.Errorf("reading this member's last address: %w", err)
	}
	if g.initial.Copy {
		return nil, g.errCopy("was", g.initial.Original)
	}
	if g.initial.Original == s.Advertise {
		g.initial.Original = "" // the member has returned to that address, so peers that have it are right
	}
	g.original.Store(g.initial.Original)
	g.stored, g.former = g.initial, g.initial.Former
	if g.moving = g.restarted && g.initial.Address != s.Advertise; g.moving {
		if g.former = g.initial.Address; g.former == "" {
			g.former, err = g.addressInLog()
		}
	}
	return g, err
}

// addressInLog returns the member's address in its log if that is not the present one. Directories of
// releases before feature level 6 have no other record.
func (g *CopyGuard) addressInLog() (string, error) {
	s := g.starter
	configuration, _, err := s.Stores.LastConfiguration()
	server, _ := membership.ServerOf(configuration, s.Self)
	if address := string(server.Address); address != s.Self && address != s.Advertise {
		return address, err
	}
	return "", err
}

// CheckStart fails if the member has moved and its original responds. It runs before Raft starts,
// and writes to the stable store.
func (g *CopyGuard) CheckStart(ctx context.Context) error {
	s := g.starter
	if !g.restarted {
		g.store(func(l *location) { l.Address = s.Advertise })
	}
	if !g.moving {
		return nil
	}
	if found := s.searchAt(ctx, g.former, s.Self, s.instance); found.Running {
		return g.markCopy(found.Address)
	}
	return context.Cause(ctx)
}

// CaughtUp records that the member has caught up with a leader at its present address. It does not block.
func (g *CopyGuard) CaughtUp() {
	if g.caughtUp.Swap(true) {
		return
	}
	g.starter.accepted.Store(&acceptance{Index: g.starter.Applied.State().Index, Former: g.former})
	if g.moving {
		g.starter.Tasks.GoOnRaft(func(context.Context) {
			g.store(func(l *location) { l.Address, l.Former = g.starter.Advertise, g.former })
		})
	}
}

// hasCaughtUp reports whether this process has caught up. A caller's request can make the node ready
// before the node's own first read has returned and led to CaughtUp.
func (g *CopyGuard) hasCaughtUp() bool { return g.caughtUp.Load() || !g.starter.Applied.IsBehind() }

// maxSearchInterval is the longest pause between two searches at the address that a member has left.
const maxSearchInterval = 10 * time.Second

// Run looks for a second process until the member has caught up. A member that has moved keeps looking at
// its former address until ctx is done, because its original may be paused or behind a partition.
func (g *CopyGuard) Run(ctx context.Context) {
	s := g.starter
	for pause := s.searchTimeout(); g.restarted; pause = min(2*pause, maxSearchInterval) {
		if !g.caughtUp.Load() {
			g.searchEverywhere(ctx)
		}
		if g.former != "" {
			found := s.searchAt(ctx, g.former, s.Self, s.instance)
			if g.judge(found); found.Running && g.caughtUp.Load() {
				s.reportConflict("another process of this member runs at its former address " + g.former)
				_, _ = s.searchThrough(ctx, g.former, "") // gives that process this address; the next round retries
			}
		} else if g.caughtUp.Load() {
			return
		}
		// An election is when an old process can do harm, so the loss of the leader ends the pause.
		leader, _, changed := s.Leaders.Current()
		if leader == "" {
			pause = s.searchTimeout()
		}
		select {
		case <-time.After(pause):
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// searchEverywhere asks all peers, and the member's own address. On a cloned machine with an unchanged
// configuration, that address leads to the original.
func (g *CopyGuard) searchEverywhere(ctx context.Context) {
	s := g.starter
	addresses := []string{s.Advertise}
	for _, id := range s.Members.Others(s.Self) {
		addresses = append(addresses, s.Members.Addresses(id)...)
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	results, _ := peer.All(ctx, s.Peers, addresses, func(ctx context.Context, address string) error {
		if address != s.Advertise {
			return g.checkPeer(ctx, address) // the next round repeats a failed check
		}
		if s.searchAt(ctx, address, s.Self, s.instance).Running && !g.hasCaughtUp() {
			s.Tasks.Fail(g.errRunning("is", address))
		}
		return nil
	})
	replacements := make(map[string]string)
	for i, err := range results {
		if other, ok := errors.AsType[*otherCopyError](err); ok && other.found.Current {
			replacements[addresses[i]] = other.found.Address
		}
	}
	g.stopIfReplaced(replacements)
}

// stopIfReplaced stops a member that can never catch up, because a quorum of the voters works with the copy
// at location.Original. replacements has the address of the other copy, by the address of the peer. A voter counts
// only if that holds at all its addresses, so the members of a separate cluster keep waiting for each other.
func (g *CopyGuard) stopIfReplaced(replacements map[string]string) {
	s, original := g.starter, g.original.Load().(string)
	voters, lost := storage.Voters(s.Members.Latest()), 0
	usable := func(address string) bool { return replacements[address] != original }
	for _, id := range voters {
		if addresses := s.Members.Addresses(id); id != s.Self && len(addresses) > 0 && !slices.ContainsFunc(addresses, usable) {
			lost++
		}
	}
	if original != "" && lost > len(voters)/2 && !g.hasCaughtUp() {
		s.Tasks.Fail(g.errRunning("was", original))
	}
}

// judge acts on the result of a search. It stops only a process that has not caught up; WatchSuccessor
// covers the others. judge does not block.
func (g *CopyGuard) judge(found duplicate) {
	if !found.Running {
		return
	}
	s, caughtUp := g.starter, g.hasCaughtUp()
	latecomer := !caughtUp && (found.Uptime > time.Since(s.started) || found.Uptime == 0)
	atFormer := found.Address == g.former
	switch {
	case g.moving && atFormer && !caughtUp, !atFormer && latecomer && found.Current:
		g.original.Store(found.Address)
		s.Tasks.GoOnRaft(func(context.Context) { s.Tasks.Fail(g.markCopy(found.Address)) })
	case !found.Current:
		// The peer may be an old disk too.
	case atFormer:
		if g.original.Swap(found.Address) != found.Address {
			s.Log.Error("a second cluster runs from copies of this cluster's data directories; not connecting to its members", "address", found.Address)
			s.Tasks.GoOnRaft(func(context.Context) { g.store(func(l *location) { l.Original = found.Address }) })
		}
	}
}

// markCopy keeps the directory from starting again, and returns the reason. Otherwise a supervisor would
// restart the copy until it met the original's next restart, and took the original's place.
func (g *CopyGuard) markCopy(original string) error {
	g.store(func(l *location) { l.Original, l.Copy = original, true })
	return g.errCopy("is", original)
}

// store changes the stored location, unless the disk is full. Like every write to the stable store, it
// stops the node and exits the goroutine if the disk fails.
func (g *CopyGuard) store(change func(*location)) {
	g.storing <- struct{}{}
	defer func() { <-g.storing }()
	if change(&g.stored); g.starter.CheckDisk() == nil {
		encoded, _ := json.Marshal(g.stored) // strings always encode
		_ = g.starter.Stores.Stable().Set(keyLocation, encoded)
	}
}

func (g *CopyGuard) errCopy(verb, original string) error {
	return fmt.Errorf("%w: member %q %s already running at %s, so this data directory is a second copy and cannot be started; "+
		`keep it until the cluster is known to have all writes; to run the member here, move this directory aside, stop the member and copy its directory again;`+
		` to make a separate cluster, see "Staging cluster from volume snapshots" in docs/runbooks.md`,
		tree.ErrExists, g.starter.Self, verb, original)
}

func (g *CopyGuard) errRunning(verb, address string) error {
	return fmt.Errorf("%w: member %q %s already running at %s, from another copy of this data directory; "+
		"keep this node stopped, and keep its directory, which may have writes that the other copy lacks: "+
		`see "Copied data directories" in docs/runbooks.md`, tree.ErrExists, g.starter.Self, verb, address)
}

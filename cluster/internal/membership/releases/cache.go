package releases

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/transport"
)

// Release identifies the releases that run at one member.
type Release struct {
	// Own is the member's, and WithMirrors the lowest among the member and its connected mirrors.
	Own, WithMirrors fsm.Level
}

// Cache holds the release that each member last reported. Every node keeps one, so that it can check a restore,
// report the memory limit, and take over as leader. The zero value is valid.
type Cache struct {
	mu   sync.Mutex
	byID map[string]Release
}

// Oldest returns the oldest release that the member id may run, as the node self sees it. No member is older than the
// cluster's feature level, so that is the result for one that has not responded since this node started. At level 0,
// such a member has most likely never run, and is assumed to have this release.
func (c *Cache) Oldest(self, id string, state fsm.State) Release {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, known := c.byID[id]
	if !known && (id == self || state.Level == 0) {
		return Release{fsm.KnownLevel, fsm.KnownLevel}
	}
	return Release{max(r.Own, state.Level), max(r.WithMirrors, state.Level)}
}

// Refresh polls all members, unless the feature level shows that none is older than this node. A member that does
// not respond keeps its last release.
func (c *Cache) Refresh(ctx context.Context, env component.Env) {
	if env.Applied.State().Level >= fsm.KnownLevel {
		return
	}
	configuration, _, _ := env.Members.Committed()
	members := membership.IDs(configuration)
	c.mu.Lock()
	if c.byID == nil {
		c.byID = make(map[string]Release)
	}
	maps.DeleteFunc(c.byID, func(id string, _ Release) bool { return !slices.Contains(members, id) })
	c.mu.Unlock()
	_, _ = poll(ctx, env.Peers, members, func(ctx context.Context, r Response) {
		if own, err := ownLevel(ctx, env.Peers, r); err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.byID[r.ID] = Release{Own: own, WithMirrors: r.Level}
		}
	})
}

// ownLevel returns the level of the member that has sent r, which an older mirror may have lowered.
func ownLevel(ctx context.Context, peers *peer.Client, r Response) (fsm.Level, error) {
	if r.Level >= fsm.KnownLevel {
		return r.Level, nil
	}
	response, err := peers.Call(ctx, r.ID, peer.KindVersion, nil)
	if failed, ok := errors.AsType[*transport.CallError](err); ok && failed.Reached() {
		return r.Level, nil // the first release has no such RPC, and no mirrors
	} else if err != nil {
		return 0, err
	}
	level, _, err := peer.DecodeVersion(response)
	return fsm.Level(level), err
}

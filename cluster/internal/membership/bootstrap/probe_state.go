package bootstrap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/storage/datadir"
)

// probe holds what a member without a log has learned about its cluster.
type probe struct {
	initial []string
	// learned signals new evidence. Its capacity is 1.
	learned chan struct{}
	mu      struct {
		sync.Mutex
		// empty holds the other initial members that have no log either.
		empty map[string]bool
		// missing holds the other initial members that did not respond in the last round.
		missing []string
		// initialized is set if cluster.Init has prepared this member, or one that has made contact.
		initialized bool
		// exists is set once any member is known to have a log. It is never cleared, because
		// that member may be down by the time the rest could bootstrap without it.
		exists bool
		// changed is set once the cluster is known to have other members, or other addresses, than
		// at its bootstrap. It implies exists.
		changed bool
		// newest is the newest membership that another node has reported.
		newest roster
		// working is the identity of the last cluster that has reported a leader.
		working string
		// foreign holds the peers that have the log of another cluster; see CheckPeers. A
		// peer stays in it while it is unreachable.
		foreign map[string]bool
	}
}

func newProbe(own datadir.Identity) *probe {
	p := &probe{initial: own.Members, learned: make(chan struct{}, 1)}
	p.mu.missing = slices.DeleteFunc(slices.Clone(own.Members), func(id string) bool { return id == own.ID })
	p.mu.initialized = own.Initialized
	p.mu.empty, p.mu.foreign = make(map[string]bool), make(map[string]bool)
	return p
}

// evidence is a copy of a probe's state.
type evidence struct {
	exists, changed bool
	// allEmpty reports that every initial member was seen without a log.
	allEmpty bool
	newest   roster
}

func (p *probe) state() evidence {
	p.mu.Lock()
	defer p.mu.Unlock()
	return evidence{exists: p.mu.exists, changed: p.mu.changed, newest: p.mu.newest, allEmpty: len(p.mu.empty)+1 == len(p.initial)}
}

// recordMissing records the members that did not respond in a round.
func (p *probe) recordMissing(ids []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.missing = ids
}

// recordInitialized records that an operator has declared the cluster to be new.
func (p *probe) recordInitialized() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.initialized = true
}

// awaited returns an error that names the peers for which a bootstrap waits, or nil. A peer that
// does not respond may have the cluster's log, unless an operator has said that there is none.
func (p *probe) awaited() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	quorum := len(p.initial)/2 + 1
	switch {
	case p.mu.exists, len(p.mu.missing) == 0:
		return nil
	case !p.mu.initialized:
		return fmt.Errorf("this node has no data, and waits for peers %q, which may have the cluster's; start them with the same peer list, "+
			"or to create a new cluster without them, stop this node and run 'gstate init' with the same settings (cluster.Init)", p.mu.missing)
	case len(p.initial)-len(p.mu.missing) < quorum:
		return fmt.Errorf("a new cluster needs %d of its %d peers, and waits for %q", quorum, len(p.initial), p.mu.missing)
	}
	return nil
}

// recordPeer records whether another member has a log.
func (p *probe) recordPeer(id string, hasLog bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.mu.foreign, id)
	if hasLog {
		p.mu.exists = true
	} else if !p.mu.empty[id] && slices.Contains(p.initial, id) {
		p.mu.empty[id] = true
		lifecycle.Wake(p.learned)
	}
}

// recordExists records that some member has a log.
func (p *probe) recordExists() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.exists = true
}

// recordChanged records that the cluster exists, and that its membership has changed.
func (p *probe) recordChanged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.changed {
		p.mu.exists, p.mu.changed = true, true
		lifecycle.Wake(p.learned)
	}
}

// recordRoster records a membership, and reports whether it is at least as new as all earlier ones.
// The indexes of two bootstraps cannot be compared, so a cluster with a leader takes precedence over
// an old disk of another.
func (p *probe) recordRoster(r origin) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.HasLeader && r.Identity != "" && r.Identity != p.mu.working {
		p.mu.working, p.mu.newest = r.Identity, roster{}
	}
	foreign := p.mu.working != "" && r.Identity != "" && r.Identity != p.mu.working
	if foreign || r.Index < p.mu.newest.Index {
		return false
	}
	if r.Index > p.mu.newest.Index {
		lifecycle.Wake(p.learned)
	}
	p.mu.newest = r.roster
	return true
}

// recordForeignPeer records whether a peer with another cluster ID has a log.
func (p *probe) recordForeignPeer(id string, hasLog bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.mu.foreign, id); hasLog {
		p.mu.foreign[id] = true
	}
}

// mismatch returns why this member must not bootstrap, or nil.
func (p *probe) mismatch() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.mu.foreign) == 0 || p.mu.exists {
		return nil
	}
	return fmt.Errorf("%w: peers %q already belong to a cluster with other initial members; %s",
		errs.ErrPeersMismatch, slices.Sorted(maps.Keys(p.mu.foreign)), growthAdvice)
}

// seenEmpty returns self and the members that were seen without a log.
func (p *probe) seenEmpty(self string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.AppendSeq([]string{self}, maps.Keys(p.mu.empty))
}

// pause waits for d, or until there is new evidence or ctx is done.
func (p *probe) pause(ctx context.Context, d time.Duration) {
	select {
	case <-p.learned:
	case <-time.After(d):
	case <-ctx.Done():
	}
}

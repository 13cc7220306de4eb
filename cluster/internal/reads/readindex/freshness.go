package readindex

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
)

// ProbeInterval is the interval between the reads with which a member measures its staleness. It does
// not depend on the configuration, because the member's mirrors rely on it.
const ProbeInterval = 500 * time.Millisecond

// Freshness turns the results of a repeated probe into a verdict. The node is lagging once the last
// successful probe began more than Limit ago, and until a probe takes less than Tolerance. While probes
// take d each, the age varies between d and 2d, so Limit > 2*Tolerance keeps the verdict from flapping.
type Freshness struct {
	Tolerance, Limit time.Duration

	mu struct {
		sync.Mutex
		// at is when the last successful probe began, and lagging is the verdict at its end.
		at        time.Time
		lagging   bool
		recovered lifecycle.Signal
	}
}

// NewFreshness returns a Freshness of age 0. Its limits do not shrink with an election timeout below
// a second, because load delays a node by the same time under any configuration.
func NewFreshness(electionTimeout time.Duration) *Freshness {
	unit := max(electionTimeout, time.Second)
	f := &Freshness{Tolerance: 2 * unit, Limit: 5 * unit}
	f.mu.at = time.Now()
	return f
}

// Record reports the success of a probe that began at the given time.
func (f *Freshness) Record(at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lagged := f.mu.lagging || time.Since(f.mu.at) > f.Limit
	if at.After(f.mu.at) {
		f.mu.at = at
	}
	if f.mu.lagging = lagged && time.Since(f.mu.at) > f.Tolerance; lagged && !f.mu.lagging {
		f.mu.recovered.Fire()
	}
}

// Age returns the time since the last successful probe began, and whether the node is lagging.
func (f *Freshness) Age() (age time.Duration, lagging bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	age = time.Since(f.mu.at)
	return age, f.mu.lagging || age > f.Limit
}

// Recovered returns a channel that is closed when the node next stops lagging.
func (f *Freshness) Recovered() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.recovered.Wait()
}

// Probe performs a read, and records its success in r.Freshness.
func (r *Reader) Probe(ctx context.Context) error {
	began := time.Now()
	_, err := r.Read(ctx)
	if err == nil {
		r.Freshness.Record(began)
	}
	return err
}

// Run probes until ctx is done.
func (r *Reader) Run(ctx context.Context) {
	for {
		next := time.Now().Add(lifecycle.UntilTick(ProbeInterval))
		if r.Probe(ctx) != nil || !ctxutil.Sleep(ctx, max(time.Until(next), time.Millisecond)) {
			return
		}
	}
}

// RelayLast responds with this node's last read index and its age in microseconds, so that the probes
// of mirrors cost the leader nothing. It fails if this node cannot reach a leader.
func (r *Reader) RelayLast() ([]byte, error) {
	last := r.rounds.confirmed.Load()
	if last == nil || time.Since(last.at) > r.Freshness.Limit || !r.Leaders.HasLeader() {
		return nil, errors.New("the member has no recent read index")
	}
	return peer.EncodeNumbers(last.index, uint64(time.Since(last.at).Microseconds())), nil
}

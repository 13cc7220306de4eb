package progress

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// Scenario is one fault and the progress that must follow it.
type Scenario struct {
	Name string
	// SnapshotEntries and TrailingLogs are the members' settings. Zero selects the default.
	SnapshotEntries, TrailingLogs uint64
	// NeedsDisks is set if the cluster must be a DiskCluster.
	NeedsDisks bool
	// Mixed is set if the scenario supports Options.FormerLeader.
	Mixed bool
	play  func(*run, context.Context)
}

// Scenarios lists all scenarios. Each needs a cluster of its own.
var Scenarios = []Scenario{
	{Name: "dns-outage", play: (*run).dnsOutage},
	{Name: "dns-slow", play: (*run).dnsSlow},
	{Name: "dns-stale", play: (*run).dnsStale},
	{Name: "distant-log", play: (*run).distantLog, Mixed: true},
	{Name: "slow-leader", play: (*run).slowLeader, NeedsDisks: true},
	{Name: "slow-snapshot", play: (*run).slowSnapshot, SnapshotEntries: snapshotEntries, TrailingLogs: trailingLogs, Mixed: true},
	{Name: "vanished-receiver", play: (*run).vanishedReceiver, SnapshotEntries: snapshotEntries, TrailingLogs: trailingLogs},
	{Name: "vanished-sender", play: (*run).vanishedSender, SnapshotEntries: snapshotEntries, TrailingLogs: trailingLogs},
}

// Options are the settings of one run.
type Options struct {
	// Seed chooses the link and the variant of the fault.
	Seed uint64
	// FormerLeader is set if the leader runs an older release. The link is then fast, the limit is a minute, and a
	// snapshot may be repeated.
	FormerLeader bool
	// Logf receives the steps and the measured times. It is required.
	Logf func(format string, args ...any)
}

// ErrViolated is matched by the error for a cluster that has made too little progress.
var ErrViolated = errors.New("violated")

// run is a scenario in progress. The first failure cancels its context, after which no step waits.
type run struct {
	Cluster
	Options
	site   *Site
	random *rand.Rand
	fail   context.CancelCauseFunc
	// leader leads when the fault begins, writer takes the continuing writes, and follower falls behind.
	leader, writer, follower string
	// link connects the nodes that are behind. It is zero until they return.
	link nemesis.Link

	writing  sync.WaitGroup
	finished atomic.Bool
	// writes counts the continuing writes that have succeeded.
	writes atomic.Int64
}

// Play runs the scenario, in which the first member leads and the last member and the mirrors fall behind.
// It leaves the nodes running. An error that does not match ErrViolated is a failure of the harness.
func (s Scenario) Play(ctx context.Context, c Cluster, site *Site, o Options) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	ids := c.IDs()
	r := &run{
		Cluster: c, Options: o, site: site, random: rand.New(rand.NewPCG(o.Seed, 8)), fail: fail,
		leader: ids[0], writer: ids[1], follower: ids[len(ids)-1],
	}
	s.play(r, ctx)
	r.finished.Store(true)
	r.writing.Wait()
	r.requireAgreement(ctx)
	return context.Cause(ctx)
}

// must ends the run if the harness has failed.
func (r *run) must(err error) {
	if err != nil {
		r.fail(err)
	}
}

// violate ends the run with a finding.
func (r *run) violate(guarantee, format string, args ...any) {
	r.fail(fmt.Errorf("%w %q: %s", ErrViolated, guarantee, fmt.Sprintf(format, args...)))
}

func (r *run) all() []string { return slices.Concat(r.IDs(), r.Mirrors()) }

func (r *run) allBut(id string) []string {
	return slices.DeleteFunc(r.all(), func(other string) bool { return other == id })
}

// each calls do for all nodes at once, and waits for the calls.
func (r *run) each(ids []string, do func(id string) error) {
	var calls sync.WaitGroup
	for _, id := range ids {
		calls.Go(func() { r.must(do(id)) })
	}
	calls.Wait()
}

// begin starts all nodes, and gives r.leader the leadership.
func (r *run) begin(ctx context.Context) {
	r.each(r.all(), r.Start)
	r.requireProgress(ctx, "a healthy cluster starts", setupTime, r.all())
	if !eventually(ctx, setupTime, func() bool {
		status, err := r.Status(ctx, r.leader)
		return err == nil && status.Role == "leader" || r.Lead(ctx, r.leader) == nil
	}) {
		r.violate("a healthy cluster transfers the leadership", "%s does not lead after %v", r.leader, setupTime)
	}
}

// vanish removes a node's machine without a reset. The node's next start is on the spare machine, with the same disk.
func (r *run) vanish(id string) {
	r.Logf("the machine of %s vanishes", id)
	r.must(errors.Join(r.site.unplug(id), r.Kill(id)))
	r.site.moved.Store(&id)
}

// keepWriting sends small writes, one in each period, until the scenario ends.
func (r *run) keepWriting(ctx context.Context, period time.Duration) {
	r.writing.Go(func() {
		ticks := time.NewTicker(period)
		defer ticks.Stop()
		for i := 0; wait.On(ctx, ticks.C) && !r.finished.Load(); i++ {
			if _, err := r.putWithin(ctx, allowance, r.writer, "load", fmt.Sprint(i)); err == nil {
				r.writes.Add(1)
			}
		}
	})
}

func (r *run) putWithin(ctx context.Context, limit time.Duration, id, key, value string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.Put(ctx, id, key, value)
}

// pause waits for a random time from least to most.
func (r *run) pause(ctx context.Context, least, most time.Duration) {
	wait.For(ctx, least+time.Duration(r.random.Int64N(int64(most-least))))
}

func pick[T any](r *run, from ...T) T { return from[r.random.IntN(len(from))] }

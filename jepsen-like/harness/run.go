package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/general"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/nodes"
	"example.com/gstate/jepsen-like/workload"
)

// bootstrapTimeout is how long a new cluster may take to become ready. It needs one election; the rest
// allows for a busy machine.
const bootstrapTimeout = 20 * time.Second

// Cluster is the set of nodes under test: real processes, simulated nodes or a fake. It may also
// have the method Mirrors of nemesis.Mirrored.
type Cluster interface {
	nemesis.Nodes
	// Addresses returns the base URL of each node, by ID.
	Addresses() map[string]string
	// Starts returns how often a node has been started, or 0 while two of its processes overlap.
	Starts(id string) int
	// Crashes returns the unexpected exits of nodes.
	Crashes() []nodes.Crash
}

// Harness is one run. Create one with New.
type Harness struct {
	config   Config
	cluster  Cluster
	faults   []nemesis.Nemesis
	client   *client.Client
	recorder *history.Recorder
	shares   []workload.Share
	load     *load
	general  *general.Workload
	out      io.Writer
	// began is the start of the fault phase.
	began time.Time
	// missing explains each requested fault that is unavailable.
	missing []error
	// samples, feeds, end and back are the results of Run.
	samples []Sample
	feeds   []history.Feed
	end     Ending
	back    *Return
	// backup is the backup that will be restored.
	backup backup
	// failure is the error of the nemesis, if any.
	failure error
}

// New prepares a run on nodes that have not been started. faults are all faults that the cluster
// supports. The history is written to file, and progress to out. New fails if config names an
// unknown or unavailable workload or fault.
func New(config Config, c Cluster, faults []nemesis.Nemesis, transport http.RoundTripper, file, out io.Writer) (*Harness, error) {
	faults = config.fit(faults)
	chosen, err := nemesis.Choose(faults, config.Nemeses)
	if err != nil {
		return nil, err
	}
	var missing []error
	if slices.Contains(config.Nemeses, nemesis.Every) {
		missing = nemesis.Missing(faults)
	}
	shares, err := workload.Choose(workload.All(slices.Concat(c.IDs(), mirrorsOf(c))), config.Workloads)
	if err != nil {
		return nil, err
	}
	h := &Harness{
		config:   config,
		cluster:  c,
		faults:   withMirrorFaults(chosen, faults),
		client:   client.New(c.Addresses(), transport),
		recorder: history.NewRecorder(file),
		shares:   shares,
		out:      out,
		missing:  missing,
	}
	h.load, h.general = h.newLoad(), h.newGeneral()
	return h, nil
}

// Run runs the test and checks its history. When it returns, all faults are healed and all clients
// have stopped. An error means that the harness failed or ctx is done, and there is no verdict. If
// the nemesis fails, the fault phase ends early, the history is still checked, and the outcome is
// Broken.
func (h *Harness) Run(ctx context.Context) (Verdict, error) {
	if err := h.Play(ctx); err != nil {
		return Verdict{}, err
	}
	record := h.Record()
	v := record.judge(h.shares)
	record.Print(h.out, v)
	return v, nil
}

// Play is like Run but does not check the history, so that a simulation can check the Record
// outside virtual time.
func (h *Harness) Play(ctx context.Context) error {
	fmt.Fprintln(h.out, h.header())
	for _, reason := range h.missing {
		fmt.Fprintln(h.out, "missing:", reason)
	}
	if err := h.bootstrap(ctx); err != nil {
		return fmt.Errorf("the cluster did not become ready: %w", err)
	}
	h.observe(ctx)
	if err := h.recorder.Flush(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted: %w", errors.Join(context.Cause(ctx), h.failure))
	}
	return nil
}

// observe runs the recorded phases: faults, recovery and restore. Meanwhile it samples the nodes
// and reads their change feeds and watches.
func (h *Harness) observe(ctx context.Context) {
	h.began = time.Now()
	observing, stop := context.WithCancel(ctx)
	var observers sync.WaitGroup
	defer observers.Wait()
	defer stop()
	observers.Go(func() { h.watchNodes(observing) })
	observers.Go(func() { h.takeBackups(observing) })
	for i, follower := range h.followers() {
		observers.Go(func() { follower.Follow(observing, h.random(followerStream+uint64(i)), h.client, h.recorder) })
	}
	listening := h.startFeeds(ctx)
	defer func() { h.feeds = listening.end(h.revision()) }()
	healed := h.runFaults(ctx)
	h.end = h.recover(ctx, healed)
	stop()
	observers.Wait()
	if h.end.Problem == "" {
		h.catchUp(ctx)
		h.back = h.restore(ctx)
	}
}

// revision returns the revision of the last dumps, or 0 if it is unknown.
func (h *Harness) revision() uint64 {
	if h.back != nil && len(h.back.Dumps) > 0 {
		return h.back.Dumps[0].Revision
	}
	return h.end.revision()
}

// followers returns the workloads that run their own watchers.
func (h *Harness) followers() (followers []workload.Follower) {
	for _, share := range h.shares {
		if follower, ok := share.Workload.(workload.Follower); ok {
			followers = append(followers, follower)
		}
	}
	return followers
}

// catchUp lets the watchers read their remaining events after the last change.
func (h *Harness) catchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, healTimeout)
	defer cancel()
	for _, follower := range h.followers() {
		follower.CatchUp(ctx, h.client, h.recorder)
	}
}

// bootstrap starts all nodes and waits until they are ready.
func (h *Harness) bootstrap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	for _, id := range h.nodes() {
		if err := h.cluster.Start(id); err != nil {
			return err
		}
	}
	_, err := h.settle(ctx)
	return err
}

// runFaults runs the clients and the nemesis until the time or the write limit is reached, or the
// nemesis fails. It returns the time at which the faults were healed, which is slightly before the
// last responses.
func (h *Harness) runFaults(ctx context.Context) (healed time.Time) {
	working, stop := context.WithTimeout(ctx, h.config.Time)
	defer stop()
	var others sync.WaitGroup
	others.Go(func() {
		h.failure = h.schedule(ctx).Run(working)
		healed = time.Now()
		if h.failure != nil {
			stop()
		}
	})
	others.Go(func() { h.reportEachSecond(working) })
	h.work(ctx, working, stop, h.config.Writes, false)
	others.Wait()
	return healed
}

func (h *Harness) schedule(ctx context.Context) nemesis.Schedule {
	return nemesis.Schedule{
		Faults:      h.faults,
		Nodes:       h.cluster.IDs(),
		Mirrors:     mirrorsOf(h.cluster),
		Period:      h.config.Period,
		Rests:       h.idle,
		Interrupted: func() bool { return ctx.Err() != nil },
		Random:      func(kind nemesis.Kind) *rand.Rand { return h.random(nemesisStream + uint64(kind[0])) },
		FindLeader: func(ctx context.Context) string {
			return h.client.Leader(ctx, h.cluster.IDs())
		},
		Record: h.recorder.Fault,
	}
}

// nemesisStream is the first random stream of the nemesis, which has one per kind of fault. Client
// i uses stream i.
const nemesisStream = 1 << 32

// followerStream is the first random stream of the watchers.
const followerStream = 1 << 33

// restoreStream is the random stream that chooses the node for the restore.
const restoreStream = 1 << 34

// random returns an independent random stream of the seed, so that one client's progress does not
// affect another's choices.
func (h *Harness) random(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(h.config.Seed, stream))
}

// mirrorsOf returns the IDs of a cluster's mirrors.
func mirrorsOf(c Cluster) []string {
	if mirrored, ok := c.(interface{ Mirrors() []string }); ok {
		return mirrored.Mirrors()
	}
	return nil
}

// nodes returns the IDs of the members, then those of the mirrors. Workloads and checkers do not
// distinguish them, because a mirror must give the same guarantees.
func (h *Harness) nodes() []string { return slices.Concat(h.cluster.IDs(), mirrorsOf(h.cluster)) }

// withMirrorFaults adds the available faults of mirrors, unless some were chosen.
func withMirrorFaults(chosen, all []nemesis.Nemesis) []nemesis.Nemesis {
	if slices.ContainsFunc(chosen, func(fault nemesis.Nemesis) bool { return fault.Kind() == nemesis.Mirror }) {
		return chosen
	}
	for _, fault := range all {
		if fault.Kind() == nemesis.Mirror && fault.Available() == nil {
			chosen = append(chosen, fault)
		}
	}
	return chosen
}

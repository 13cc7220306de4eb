package harness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// bootstrapTimeout is how long a new cluster may take to become ready. It needs one election; the rest
// allows for a busy machine.
const bootstrapTimeout = 20 * time.Second

// Cluster is the set of nodes under test: real processes or simulated nodes. It may also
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
	observers.Go(func() { h.watchNodes(observing) })
	observers.Go(func() { h.takeBackups(observing) })
	for i, follower := range h.followers() {
		observers.Go(func() { follower.Follow(observing, h.random(followerStream+uint64(i)), h.client, h.recorder) })
	}
	feeds := h.startFeeds(ctx)
	healed := h.runFaults(ctx)
	var err error
	if h.end, err = h.recover(ctx, healed); err != nil { // a failure to converge is a result
		h.end = Ending{Problem: err.Error(), Took: h.end.Took}
	}
	stop()
	observers.Wait()
	if h.end.Problem == "" {
		catchingUp, cancel := context.WithTimeout(ctx, healTimeout)
		defer cancel()
		for _, follower := range h.followers() {
			follower.CatchUp(catchingUp, h.client, h.recorder)
		}
		h.back = h.restore(ctx)
	}
	final := h.end.revision()
	if h.back != nil && len(h.back.Dumps) > 0 {
		final = h.back.Dumps[0].Revision
	}
	h.feeds = feeds.end(final)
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
	schedule := nemesis.Schedule{
		Faults:      h.faults,
		Nodes:       h.cluster.IDs(),
		Mirrors:     mirrorsOf(h.cluster),
		Period:      h.config.Period,
		Rests:       h.idle,
		Interrupted: func() bool { return ctx.Err() != nil },
		Random:      func(kind nemesis.Kind) *rand.Rand { return h.random(nemesisStream + uint64(kind[0])) },
		FindLeader:  func(ctx context.Context) string { return h.client.Leader(ctx, h.cluster.IDs()) },
		Record:      h.recorder.Fault,
	}
	var others sync.WaitGroup
	others.Go(func() {
		h.failure = schedule.Run(working)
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

// The random streams of a seed. Client i uses stream i.
const (
	nemesisStream  = 1 << 32 // the first of one per kind of fault
	followerStream = 1 << 33 // the first of one per workload with watchers
	restoreStream  = 1 << 34
	generalStream  = 1 << 35
)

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

// Config holds all parameters of a run.
type Config struct {
	// Time is the maximum duration of the fault phase.
	Time time.Duration `json:"time_ns"`
	// Quiet is the idle period after each busy minute, in which no operation or fault starts. If it
	// is 0, the run is never idle.
	Quiet time.Duration `json:"quiet_ns,omitempty"`
	// Calm is how long the clients continue after the faults, to test the guarantees of a healthy
	// cluster. Some rules need more than checker.StaleMax.
	Calm time.Duration `json:"calm_ns"`
	// Seed determines all random choices.
	Seed uint64 `json:"seed"`
	// Clients is the number of clients. Client i uses node i modulo the number of nodes.
	Clients int `json:"clients"`
	// Writes, if not 0, ends the fault phase after this many writes were invoked.
	Writes int64 `json:"writes"`
	// Rate is the total number of operations per second.
	Rate int `json:"rate"`
	// General is the number of steps per second of the general workload, or 0 to disable it.
	General int `json:"general,omitempty"`
	// Workloads and Nemeses name the workloads and faults to choose from.
	Workloads []string `json:"workloads"`
	Nemeses   []string `json:"nemeses"`
	// Period is the interval between faults.
	Period time.Duration `json:"period_ns"`
	// Command is the command line that repeats the run, for the report.
	Command string `json:"command"`
	// Rounds makes the clients alternate between the full mix of calls and subsets that the seed chooses.
	Rounds bool `json:"rounds,omitempty"`
}

// ClientOf returns the client that a process number belongs to, or false for one of the harness's
// own operations.
func (c Config) ClientOf(process int) (client int, ok bool) {
	if process >= livenessProcess || c.Clients < 1 {
		return 0, false
	}
	return process % c.Clients, true
}

// header returns the first line of output, with the parameters of the run.
func (h *Harness) header() string {
	c := h.config
	until := c.Time.String()
	if c.Writes > 0 {
		until = fmt.Sprintf("%d writes in %v", c.Writes, c.Time)
	}
	nodes := fmt.Sprintf("%d nodes", len(h.cluster.IDs()))
	if mirrors := len(mirrorsOf(h.cluster)); mirrors > 0 {
		nodes += fmt.Sprintf(", %d mirrors", mirrors)
	}
	return fmt.Sprintf("seed %d: %s, %d clients, %s, workloads %s, faults %s", c.Seed, nodes, c.Clients, until,
		strings.Join(c.Workloads, ","), strings.Join(c.Nemeses, ","))
}

// busyTime is the length of each busy period in a run with idle periods.
const busyTime = time.Minute

// idle reports whether the run is idle at the given time of the fault phase.
func (c Config) idle(at time.Duration) bool {
	return c.Quiet > 0 && at < c.Time && at%(busyTime+c.Quiet) >= busyTime
}

// busy returns the total length of the busy periods.
func (c Config) busy() time.Duration {
	if c.Quiet == 0 {
		return c.Time
	}
	cycle := busyTime + c.Quiet
	return c.Time/cycle*busyTime + min(c.Time%cycle, busyTime)
}

func (h *Harness) idle() bool { return h.config.idle(time.Since(h.began)) }

// ErrTooLong is matched by the error for a fault that would take up most of the run.
var ErrTooLong = errors.New("fault lasts too long for this run")

// A fault may last for at most 1/maxFaultDivisor of the run.
const maxFaultDivisor = 4

// tooLong is a fault that is unavailable because the run is too short.
type tooLong struct {
	nemesis.Nemesis
	least, run time.Duration
}

// Available returns ErrTooLong with the two durations.
func (l tooLong) Available() error {
	return fmt.Errorf("%w: it needs at least %v, and the run lasts %v", ErrTooLong, l.least, l.run)
}

// fit marks the faults that are too long for the run as unavailable, unless the configuration names
// them.
func (c Config) fit(faults []nemesis.Nemesis) []nemesis.Nemesis {
	var fitting []nemesis.Nemesis
	for _, fault := range faults {
		least, _ := fault.Lasts(c.Period)
		if least > c.Time/maxFaultDivisor && fault.Available() == nil && !slices.Contains(c.Nemeses, fault.Name()) {
			fault = tooLong{fault, least, c.Time}
		}
		fitting = append(fitting, fault)
	}
	return fitting
}

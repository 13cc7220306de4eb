package harness

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/jepsen-like/internal/load/mix"
	"example.com/gstate/jepsen-like/internal/load/workload"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// DefaultRate leaves a two-core machine time for elections, and spreads 5,000 writes over a dozen
// faults.
const DefaultRate = 800

// backoff is a client's pause when its node is down or has no leader, so that such
// failures do not use up the run's operations.
const backoff = 100 * time.Millisecond

// load is the state that the clients share. They run once during the faults and again afterwards.
type load struct {
	*Harness
	workers []*worker
	// working is done when no new operation may start. Operations in flight run to completion.
	working context.Context
	stop    context.CancelFunc
	// left is the number of writes that may still be invoked.
	left atomic.Int64
	// calm is set after the faults.
	calm bool
}

// worker is one client.
type worker struct {
	node string
	// process is the client's current process number. Modulo the number of clients, it identifies
	// the client.
	process int
	random  *rand.Rand
}

func (h *Harness) newLoad() *load {
	l := &load{Harness: h}
	// The mirrors come first, so that they have clients even if there are few.
	ids := slices.Concat(mirrorsOf(h.cluster), h.cluster.IDs())
	for i := range h.config.Clients {
		l.workers = append(l.workers, &worker{node: ids[i%len(ids)], process: i, random: h.random(uint64(i))})
	}
	return l
}

// work runs all clients until working is done, and waits for their last responses. If writes is not
// 0, it calls stop after that many writes.
func (l *load) work(ctx, working context.Context, stop context.CancelFunc, writes int64) {
	l.working, l.stop = working, stop
	l.left.Store(cmp.Or(writes, math.MaxInt64))
	var clients sync.WaitGroup
	for _, w := range l.workers {
		clients.Go(func() { l.serve(ctx, w) })
	}
	clients.Wait()
}

// serve runs one client at its share of the rate.
func (l *load) serve(ctx context.Context, w *worker) {
	ticks := time.NewTicker(time.Second * time.Duration(l.config.Clients) / time.Duration(l.config.Rate))
	defer ticks.Stop()
	for wait.On(l.working, ticks.C) {
		task, request, ok := l.next(w)
		if !ok {
			continue
		}
		if request.Function.Writes() && l.left.Add(-1) < 0 {
			l.stop()
			return
		}
		if !l.perform(ctx, w, task, request) {
			wait.For(l.working, backoff)
		}
	}
}

// roundTime is the duration of a round, and of the full mix between two rounds. It divides no usual period of the faults.
const roundTime = 300 * time.Millisecond

// subset returns the restriction of the clients' calls at a time of the run. Most seeds keep the full mix during the faults.
func (c Config) subset(elapsed time.Duration, calm bool) mix.Subset {
	number := uint64(elapsed / roundTime)
	if !c.Rounds || number%2 == 0 || !calm && c.Seed%4 != 0 {
		return 0
	}
	return mix.Subset(rand.NewPCG(c.Seed, number).Uint64())
}

// next chooses an operation. An idle period has only cleanup operations. They go to any node,
// because an ephemeral item's node may be down for a long time.
func (l *load) next(w *worker) (workload.Workload, history.Request, bool) {
	if !l.idle() {
		task, request := workload.Next(uint64(l.config.subset(time.Since(l.began), l.calm)), w.random, l.shares, w.node)
		return task, request, true
	}
	for _, share := range l.shares {
		if tidier, ok := share.Workload.(workload.Tidier); ok {
			if request, ok := tidier.Tidy(w.node); ok {
				request.Node = l.workers[w.random.IntN(len(l.workers))].node
				return share.Workload, request, true
			}
		}
	}
	return nil, history.Request{}, false
}

// perform records and runs one operation. It returns false if the node was unavailable, so that the
// client backs off.
func (l *load) perform(ctx context.Context, w *worker, task workload.Workload, request history.Request) bool {
	life := l.cluster.Starts(request.Node)
	request = l.recorder.Invoke(w.process, request)
	kind, answer := task.Run(ctx, l.client, request)
	if l.cluster.Starts(request.Node) == life {
		answer.Life = life
	}
	l.recorder.Complete(w.process, request, kind, answer)
	if kind == history.Info {
		w.process += l.config.Clients
	}
	return kind != history.Fail || answer.Decided()
}

// DefaultGeneral is the usual value of Config.General.
const DefaultGeneral = 160

// maxGeneralSteps bounds the history of a long run, in which the rate is lower.
const maxGeneralSteps = 30_000

// newGeneral returns the general workload, or nil if the run has none.
func (h *Harness) newGeneral() *general.Workload {
	if h.config.General <= 0 {
		return nil
	}
	config := general.Config{
		Client: h.client, Recorder: h.recorder, Nodes: h.nodes(), Random: h.random(generalStream), Idle: h.idle,
		KeepsHistory: h.config.keepsHistory(),
		Rate:         max(1, min(h.config.General, int(maxGeneralSteps/(h.config.busy().Seconds()+1)))),
	}
	if embedded, ok := h.cluster.(interface{ NewInspector() general.Inspector }); ok {
		config.NewInspector = embedded.NewInspector
	}
	return general.New(config)
}

// historyFaults can destroy the only copy of a change, or make a node drop changes or give up
// on a member early.
var historyFaults = []string{
	nemesis.Every,
	nemesis.BitFlipsName, nemesis.TornTailName, nemesis.LostFileName, nemesis.ReadErrorsName,
	nemesis.DeadDiskName, nemesis.FullDiskName, nemesis.FailedFlushesName,
	nemesis.ReplacementName, nemesis.GrowthName, nemesis.DiskLossName,
	nemesis.ClockForwardName, nemesis.ClockBackName, nemesis.ClockStrobeName, nemesis.ClockDriftName, nemesis.ClockLeapName,
}

// keepsHistory reports whether some member retains each change throughout the run.
func (c Config) keepsHistory() bool {
	return !slices.ContainsFunc(c.Nemeses, func(name string) bool { return slices.Contains(historyFaults, name) })
}

// work runs the clients and the general workload until working is done.
func (h *Harness) work(ctx, working context.Context, stop context.CancelFunc, writes int64, calm bool) {
	var beside sync.WaitGroup
	if h.general != nil {
		beside.Go(func() { h.general.Run(ctx, working, calm) })
	}
	h.load.calm = calm
	h.load.work(ctx, working, stop, writes)
	stop()
	beside.Wait()
}

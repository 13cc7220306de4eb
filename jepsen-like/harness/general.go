package harness

import (
	"context"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/general"
	"example.com/gstate/jepsen-like/nemesis"
)

// DefaultGeneral is the usual value of Config.General.
const DefaultGeneral = 160

const (
	// generalStream is the random stream of the general workload.
	generalStream = 1 << 35
	// maxGeneralSteps bounds the history of a long run, in which the rate is lower.
	maxGeneralSteps = 30_000
)

// newGeneral returns the general workload, or nil if the run has none.
func (h *Harness) newGeneral() *general.Workload {
	if h.config.General <= 0 {
		return nil
	}
	config := general.Config{
		Client: h.client, Recorder: h.recorder, Nodes: h.nodes(), Random: h.random(generalStream), Idle: h.idle,
		OlderRelease: h.config.OlderRelease, KeepsHistory: h.config.keepsHistory(),
		Rate: max(1, min(h.config.General, int(maxGeneralSteps/(h.config.busy().Seconds()+1)))),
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
	nemesis.ReplacementName, nemesis.GrowthName,
	nemesis.ClockForwardName, nemesis.ClockBackName, nemesis.ClockStrobeName, nemesis.ClockDriftName, nemesis.ClockLeapName,
}

// keepsHistory reports whether some member retains each change throughout the run.
func (c Config) keepsHistory() bool {
	return !c.OlderRelease && !slices.ContainsFunc(c.Nemeses, func(name string) bool { return slices.Contains(historyFaults, name) })
}

// work runs the clients and the general workload until working is done.
func (h *Harness) work(ctx, working context.Context, stop context.CancelFunc, writes int64, calm bool) {
	var beside sync.WaitGroup
	if h.general != nil {
		beside.Go(func() { h.general.Run(ctx, working, calm) })
	}
	h.load.work(ctx, working, stop, writes)
	stop()
	beside.Wait()
}

package restore

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

const (
	// preparedTTL is how long a node keeps a prepared restore or revert whose final command does not come, beyond
	// twice the time that preparing took. Meanwhile the node may have no memory for another restore.
	preparedTTL = 4 * time.Second
	// preparingInterval is how often a restore reports progress while it is being prepared.
	preparingInterval = 250 * time.Millisecond
)

// Prepare makes all nodes build the items of a restore or revert in the background, and waits until this node
// has. body is that of the command that kind announces. It fails only if ctx is done: without a preparation,
// that command merely stalls other writes for longer.
func (s *Stager) Prepare(ctx context.Context, kind protocol.Kind, body []byte, report func()) error {
	ctx, cancel := s.Tasks.Bind(ctx)
	defer cancel()
	_, err := s.Send(ctx, kind, body)
	if p := s.Applied.State().Preparation; err == nil && p != nil {
		awaitPreparation(ctx, p.Done(), report)
	}
	return context.Cause(ctx)
}

// awaitPreparation waits for done, and then a quarter as long again, because other nodes may be a little
// slower. It calls report meanwhile, so that a caller's idle timeout does not end a large restore.
func awaitPreparation(ctx context.Context, done <-chan struct{}, report func()) {
	began, ticker := time.Now(), time.NewTicker(preparingInterval)
	defer ticker.Stop()
	var others <-chan time.Time
	for {
		select {
		case <-ticker.C:
			report()
		case <-done:
			done, others = nil, time.After(time.Since(began)/4)
		case <-others:
			return
		case <-ctx.Done():
			return
		}
	}
}

// StartPreparation runs the preparation that state offers in the background, and holds its result until the restore or
// another command makes it obsolete. The account already expects the memory of a staged backup.
func StartPreparation(tasks *lifecycle.Group, work *account.Account, states *applied.Publisher, steps *progress.Tracker, state fsm.State) {
	p, base, staged := state.Preparation, state.Tree, int64(state.Staged())
	tasks.Go(func(ctx context.Context) {
		job := work.Begin()
		defer job.End()
		defer p.Discard()
		job.Keep(base)
		began := time.Now()
		step := steps.Begin("preparing a restore or revert", progress.Bytes, staged)
		step.Poll(func() int64 {
			if bytes, all := p.Decoded(); !all {
				return bytes
			}
			return staged // it includes the keys of the parts
		})
		step.Finally("building the tree of a restore or revert")
		p.Run(ctx)
		step.End()
		ctx, cancel := context.WithTimeout(ctx, preparedTTL+2*time.Since(began))
		defer cancel()
		_, _ = states.Await(ctx, func(s fsm.State) bool { return s.Preparation != p })
	})
}

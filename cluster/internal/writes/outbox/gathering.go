package outbox

import (
	"context"
	"sync"
	"time"
)

// maxGatherWait is how long a write waits for the others of its Gathering. They normally need only a CPU.
const maxGatherWait = 5 * time.Millisecond

// Gathering queues the writes of concurrent callers at the same moment, so that they share a batch and end together.
// Unlike those of a Group, the writes have no order, and each stays in its own lane.
type Gathering struct {
	// mu is taken after the outbox's mutex.
	mu sync.Mutex
	// missing counts the callers that have neither submitted a write nor left. The gathering is over once it is not positive.
	missing int
	writes  []*write
	// outbox and timer are set by the first write.
	outbox *Outbox
	timer  *time.Timer
}

// Gather returns a gathering of the given number of callers, and the context for their writes. Each of them must call Leave.
func Gather(ctx context.Context, callers int) (context.Context, *Gathering) {
	g := &Gathering{missing: callers, writes: make([]*write, 0, callers)}
	return context.WithValue(ctx, groupKey{}, g), g
}

// hold implements holder.
func (g *Gathering) hold(o *Outbox, w *write) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.missing <= 0 || g.outbox != nil && g.outbox != o {
		return false
	}
	if g.outbox == nil {
		g.outbox = o
	}
	g.writes, g.missing = append(g.writes, w), g.missing-1
	if g.missing == 0 {
		g.send()
	} else if g.timer == nil {
		g.timer = time.AfterFunc(maxGatherWait, g.end)
	}
	return true
}

// Leave reports that a caller will submit no further write. A caller that gives up a waiting write thus counts
// twice, which only ends the gathering early.
func (g *Gathering) Leave() {
	g.mu.Lock()
	g.missing--
	last := g.missing == 0 && len(g.writes) > 0
	g.mu.Unlock()
	if last {
		g.end()
	}
}

// end is send for a caller that holds no mutex. The gathering must have had a write.
func (g *Gathering) end() {
	g.outbox.mu.Lock()
	defer g.outbox.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.send()
}

// send queues the writes that wait. The caller must hold both mutexes.
func (g *Gathering) send() {
	if g.timer != nil {
		g.timer.Stop()
	}
	g.outbox.pushHeld(g.writes)
	g.writes, g.missing = nil, 0
}

package heaplimit

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	defaultPercent = 100
	// lowestPercent is the GOGC of a process whose collections are cheap.
	lowestPercent = 25
	// collectorCores is the CPU time for each second that collections may take to keep the heap small.
	collectorCores = 0.05
	// busyGrowthBytes is how far a busy process's heap may grow between two collections, however small it is.
	busyGrowthBytes = 64 << 20
	// minHeapBytes is the runtime's smallest heap at defaultPercent. The runtime scales it with GOGC.
	minHeapBytes = 4 << 20
)

// Pace adjusts GOGC after each garbage collection until undo is called. It is for a program that owns its
// process. The heap grows by a quarter between collections while those are cheap. Under load it doubles, as
// by default, or grows by 64 MiB if that is more. The limit of [Set] still applies.
//
// Pace does nothing if the environment has GOGC or GOMEMLIMIT, or if the program has changed GOGC.
func Pace() (undo func()) {
	p := &pacer{last: readUsage()}
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" || p.last.percent != defaultPercent {
		return func() {}
	}
	p.awaitCollection()
	return p.stop
}

// usage is the collector's state at the end of its last cycle.
type usage struct {
	percent int
	// scanned is the size to which GOGC refers: the live heap, the stacks and the globals.
	scanned float64
	// These are totals since the process began.
	allocated, seconds, collectorSeconds float64
}

func readUsage() usage {
	samples := []metrics.Sample{
		{Name: "/gc/gogc:percent"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/gc/total:cpu-seconds"},
	}
	metrics.Read(samples)
	return usage{
		percent:          int(samples[0].Value.Uint64()),
		scanned:          float64(samples[1].Value.Uint64() + samples[2].Value.Uint64() + samples[3].Value.Uint64()),
		allocated:        float64(samples[4].Value.Uint64()),
		seconds:          samples[5].Value.Float64() / float64(runtime.GOMAXPROCS(0)),
		collectorSeconds: samples[6].Value.Float64(),
	}
}

// nextPercent returns the GOGC with which the load between last and now would spend collectorCores on collections, within the bounds.
func nextPercent(last, now usage) int {
	if now.seconds <= last.seconds { // GOMAXPROCS has grown
		return defaultPercent
	}
	cores := (now.collectorSeconds - last.collectorSeconds) / (now.seconds - last.seconds)
	growth := (now.allocated - last.allocated) * cores / collectorCores
	heap := max(now.scanned, minHeapBytes)
	return max(int(100*min(growth, max(heap, busyGrowthBytes))/heap), lowestPercent)
}

// pacer has no goroutine or timer, so it costs an idle process nothing.
type pacer struct {
	mu      sync.Mutex
	last    usage
	stopped bool
}

// awaitCollection has the runtime call adjust after its next collection.
func (p *pacer) awaitCollection() {
	// An object without pointers could share its allocation with one that stays alive.
	runtime.AddCleanup(new(*byte), (*pacer).adjust, p)
}

func (p *pacer) adjust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return
	}
	now := readUsage()
	percent := nextPercent(p.last, now)
	if percent != now.percent { // a change stops the world
		debug.SetGCPercent(percent)
	}
	p.last = now
	p.awaitCollection()
}

func (p *pacer) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = true
	debug.SetGCPercent(defaultPercent)
}

package overlay

import (
	"slices"
)

// Seeded makes a testing/synctest bubble deterministic once it has called seeded.Bubble. The seed
// decides map order, select, the order of simultaneous timers, math/rand and crypto/rand. Mutex
// starvation is measured in virtual time. In a process with one P, no goroutine is preempted, a
// system call does not yield the P, and the runtime's own goroutines do not affect the run queue's
// order.
//
// The limits are:
//   - A run repeats in the same binary, but not under the race detector, which shuffles goroutines
//     itself. Printed pointers repeat only with the same binary and arguments.
//   - Package variables keep what earlier bubbles left. Repeat a seed in its own process, or after
//     the same earlier seeds.
//   - Addresses vary, so a map with pointer or channel keys, also inside interfaces, iterates in
//     insertion order. It is searched linearly and holds at most 7,000 keys. The order of array or
//     struct keys with pointers may vary.
//   - A blocked system call blocks the process, so goroutines must not wait for each other through
//     a pipe or socket.
func Seeded() Set {
	return Set{
		Name: "seeded",
		Files: []File{
			{"runtime", "seeded.go", source("runtime_seeded.go")},
			{"internal/runtime/maps", "seeded.go", source("maps_seeded.go")},
			{"crypto/internal/sysrand", "seeded.go", source("sysrand_seeded.go")},
			{"example.com/gstate/jepsen-like/overlay/seeded", "bubble.go", source("seeded_bubble.go")},
		},
		Edits: slices.Concat(bubbles, draws, queues, addresses, collections),
		Throughout: []Edit{
			{"internal/runtime/maps", "map.go", "typ.Hasher(", "hashOf(typ, "},
			{"internal/runtime/maps", "runtime.go", "typ.Hasher(", "hashOf(typ, "},
			{"internal/runtime/maps", "table.go", "typ.Hasher(", "hashOf(typ, "},
			// The fast path for 64-bit keys must hash addresses as hashOf does.
			{
				"internal/runtime/maps", "runtime_fast64.go",
				"	if memHashAESImplemented && UseAeshash {\n",
				"	if isAddress(typ.Key) {\n		hash = 0\n	} else if memHashAESImplemented && UseAeshash {\n",
			},
		},
		Versions: supported(),
	}
}

// bubbles adds a seed to each bubble, and counts the seeded ones.
var bubbles = []Edit{
	{
		"runtime", "synctest.go",
		"	active  int // other sources of activity\n}",
		"	active  int // other sources of activity\n\n	seeded bool\n	random uint64 // the state of what is drawn, if seeded\n}",
	},
	{
		"runtime", "synctest.go",
		"	gp.bubble = bubble\n	defer func() {\n		gp.bubble = nil\n	}()\n",
		"	gp.bubble = bubble\n	defer func() {\n		gp.bubble = nil\n		if bubble.seeded {\n			seededBubbles.Add(-1)\n		}\n	}()\n",
	},
}

// draws derives the runtime's random values from the seed, or makes them constant.
var draws = []Edit{
	// The key of the process's hash functions.
	before("runtime", "rand.go", "	globalRand.state.Init(*seed)\n",
		"	*seed = [32]byte{}\n"),
	// A new thread may start at any moment, so it must not take its random state from the bubble that happens to be running.
	{
		"runtime", "rand.go",
		"	mp.cheaprand = uint32(rand())\n	mp.cheaprand64 = rand()\n",
		"	mp.cheaprand = uint32(bootstrapRand())\n	mp.cheaprand64 = bootstrapRand()\n",
	},
	// Maps, math/rand.
	after("runtime", "rand.go", "func rand() uint64 {\n",
		"	if bubble := seededBubble(); bubble != nil {\n		return bubble.rand()\n	}\n"),
	{
		"runtime", "select.go",
		"		j := cheaprandn(uint32(norder + 1))\n",
		"		j := orderRandn(uint32(norder + 1))\n",
	},
	// The order of simultaneous timers.
	{
		"runtime", "time.go",
		"			t.rand = cheaprand()\n",
		"			t.rand = orderRand()\n",
	},
	{
		"runtime", "sema.go",
		"	s.ticket = cheaprand() | 1\n",
		"	s.ticket = orderRand() | 1\n",
	},
	after("crypto/internal/sysrand", "rand.go", "func Read(b []byte) {\n",
		"	if seededRead(b) {\n		return\n	}\n"),
}

// queues makes the scheduling order independent of real time.
var queues = []Edit{
	// How long a goroutine has waited for a mutex.
	after("runtime", "sema.go", "func internal_sync_nanotime() int64 {\n",
		"	if bubble := seededBubble(); bubble != nil {\n		return bubble.now\n	}\n"),
	after("runtime", "proc.go", "func retake(now int64) uint32 {\n",
		"	if gomaxprocs == 1 {\n		return 0\n	}\n"),
	// The scheduler periodically prefers the global run queue to the local one. Its tick count must
	// ignore the runtime's own goroutines.
	after("runtime", "proc.go", "		mp.p.ptr().schedtick++\n",
		"		gp.bubble.tick()\n"),
	{
		"runtime", "proc.go",
		"	if pp.schedtick%61 == 0 && !sched.runq.empty() {\n",
		"	if fairTick(pp)%61 == 0 && !sched.runq.empty() {\n",
	},
	// Two goroutines that wake each other share one time slice. Without preemption they would run
	// forever.
	{
		"runtime", "proc.go",
		"	if !haveSysmon && next {\n",
		"	if next && (!haveSysmon || seededBubbles.Load() > 0) {\n",
	},
}

// addresses makes behavior independent of memory addresses.
var addresses = []Edit{
	// All pointer keys have the same hash, so splitting the table would not separate them.
	{
		"internal/runtime/maps", "table.go",
		"const maxTableCapacity = 1024\n",
		"const maxTableCapacity = 1 << 13\n",
	},
	// The main goroutine does not lock its thread during package initialization. That would start a
	// timing-dependent number of threads, which shifts all later allocations.
	{
		"runtime", "proc.go",
		"	lockOSThread()\n\n	if mp != &m0 {\n",
		"	if mp != &m0 {\n",
	},
	{
		"runtime", "proc.go",
		"	needUnlock := true\n",
		"	needUnlock := false\n",
	},
	{
		"runtime", "proc.go",
		"	needUnlock = false\n	unlockOSThread()\n",
		"",
	},
}

// collections makes garbage collection stop the world until it has finished.
var collections = []Edit{
	{
		"runtime", "mgc.go",
		"	} else if debug.gcstoptheworld == 2 {\n",
		"	} else if debug.gcstoptheworld == 2 || seededBubbles.Load() > 0 {\n",
	},
	{
		"runtime", "mgcpacer.go",
		"	if debug.gcstoptheworld > 0 {\n",
		"	if debug.gcstoptheworld > 0 || seededBubbles.Load() > 0 {\n",
	},
}

package overlay

import (
	"slices"
)

// Clocks makes cmd/node read its clocks from a file that package skew writes. time.Now, time.Since
// and time.Until are offset, and timers and tickers use the rate in effect when they are set. The
// environment variable skew.Variable names the file; without it, the process uses the system clock.
func Clocks() Set {
	return Set{
		Name: "clocks",
		Files: []File{
			{"time", "skew.go", source("time_skew.go")},
			{"time", "skew_process.go", source("time_process.go")},
			{"example.com/gstate/cmd/node", "skew.go", source("node_skew.go")},
		},
		Edits:    clockReads,
		Versions: supported(),
	}
}

// LocalClocks is like [Clocks], but per goroutine, so that the nodes of one process can have
// different clocks. A goroutine that has entered a clock of package skew passes it on to the
// goroutines that it starts and to its timer functions. time.Sleep, disks, transport/memnet and the
// values sent on timer channels use the system clock.
//
// A bubble normally has no monotonic clock, but a local clock adds one, so that a jump of the wall
// clock leaves durations unchanged. Times from different local clocks are not comparable: code
// shared by nodes must use skew.SystemNow.
func LocalClocks() Set {
	return Set{
		Name: "local clocks",
		Files: []File{
			{"time", "skew.go", source("time_skew.go")},
			{"time", "skew_local.go", source("time_local.go")},
			{"runtime", "skew.go", source("runtime_local.go")},
			{"example.com/gstate/jepsen-like/overlay/skew", "hook.go", source("skew_hook.go")},
		},
		Edits:    slices.Concat(clockReads, origin, inheritance, networkClock),
		Versions: supported(),
	}
}

// clockReads makes package time apply the skew wherever it reads the system clock.
var clockReads = []Edit{
	{
		"time", "time.go",
		"func Now() Time {\n	sec, nsec, mono := runtimeNow()\n",
		"func Now() Time {\n	sec, nsec, mono := skewedNow()\n",
	},
	{
		"time", "time.go",
		"		return subMono(runtimeNano()-startNano, t.ext)\n",
		"		return subMono(skewedNano()-startNano, t.ext)\n",
	},
	{
		"time", "time.go",
		"		return subMono(t.ext, runtimeNano()-startNano)\n",
		"		return subMono(t.ext, skewedNano()-startNano)\n",
	},
	{
		"time", "sleep.go",
		"	t := runtimeNano() + int64(d)\n",
		"	t := runtimeNano() + skewedSpan(int64(d))\n",
	},
	{
		"time", "tick.go",
		"newTimer(when(d), int64(d), sendTime, c, syncTimer(c))",
		"newTimer(when(d), skewedSpan(int64(d)), sendTime, c, syncTimer(c))",
	},
	{
		"time", "tick.go",
		"when(d), int64(d))\n}\n",
		"when(d), skewedSpan(int64(d)))\n}\n",
	},
}

// origin makes a bubble's monotonic clock read the same in every process, also in printed times.
var origin = []Edit{
	{
		"time", "time.go",
		"var startNano int64 = runtimeNano() - 1\n",
		"var startNano int64\n",
	},
}

// inheritance gives a goroutine the skew of its parent.
var inheritance = []Edit{
	after("runtime", "runtime2.go", "	labels          unsafe.Pointer // profiler labels\n",
		"	skew            unsafe.Pointer // see package time\n"),
	after("runtime", "proc.go", "			newg.labels = mp.curg.labels\n",
		"			newg.skew = mp.curg.skew\n"),
	after("runtime", "proc.go", "	gp.labels = nil\n",
		"	gp.skew = nil\n"),
	{
		"time", "sleep.go",
		"	return newTimer(when(d), 0, goFunc, f, nil)\n",
		"	return newTimer(when(d), 0, goFunc, inheriting(f), nil)\n",
	},
}

// memnet is the network between simulated nodes.
const memnet = "example.com/gstate/transport/memnet"

// networkClock makes the network use the system clock, whatever the calling node's clock shows. A
// deadline is converted to the same distance on the system clock.
var networkClock = []Edit{
	after(memnet, "conn.go", "func (f *flow) send(s segment) {\n",
		"	defer time.EnterSystem()()\n"),
	after(memnet, "conn.go", "func (f *flow) deliver() {\n",
		"	defer time.EnterSystem()()\n"),
	{
		memnet, "host.go",
		"	n.mu.Unlock()\n	defer n.mu.Lock()\n	timer := time.NewTimer(d)\n",
		"	n.mu.Unlock()\n	defer n.mu.Lock()\n	defer time.EnterSystem()()\n	timer := time.NewTimer(d)\n",
	},
	before(memnet, "conn.go", "	d.at = at\n",
		"	if !at.IsZero() {\n		at = time.SystemNow().Add(time.Until(at))\n	}\n	defer time.EnterSystem()()\n"),
	after(memnet, "conn.go", "func (d *deadline) expired() bool {\n",
		"	defer time.EnterSystem()()\n"),
}

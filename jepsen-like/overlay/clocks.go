package overlay

import (
	_ "embed" // the new files
	"slices"
)

//go:embed _source/time_skew.go
var timeSkew string

//go:embed _source/time_process.go
var timeProcess string

//go:embed _source/node_skew.go
var nodeSkew string

//go:embed _source/time_local.go
var timeLocal string

//go:embed _source/runtime_local.go
var runtimeLocal string

//go:embed _source/skew_hook.go
var skewHook string

// Clocks makes cmd/node read its clocks from a file that package skew writes. time.Now, time.Since
// and time.Until are offset, and timers and tickers use the rate in effect when they are set. The
// environment variable skew.Variable names the file; without it, the process uses the system clock.
func Clocks() Set {
	return Set{
		Name: "clocks",
		Files: []File{
			{"time", "skew.go", timeSkew},
			{"time", "skew_process.go", timeProcess},
			{"example.com/gstate/cmd/node", "skew.go", nodeSkew},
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
			{"time", "skew.go", timeSkew},
			{"time", "skew_local.go", timeLocal},
			{"runtime", "skew.go", runtimeLocal},
			{"example.com/gstate/jepsen-like/overlay/skew", "hook.go", skewHook},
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
	{
		"runtime", "runtime2.go",
		"	labels          unsafe.Pointer // profiler labels\n",
		"	labels          unsafe.Pointer // profiler labels\n	skew            unsafe.Pointer // see package time\n",
	},
	{
		"runtime", "proc.go",
		"			newg.labels = mp.curg.labels\n",
		"			newg.labels = mp.curg.labels\n			newg.skew = mp.curg.skew\n",
	},
	{
		"runtime", "proc.go",
		"	gp.labels = nil\n",
		"	gp.labels = nil\n	gp.skew = nil\n",
	},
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
	{
		memnet, "conn.go",
		"func (f *flow) send(s segment) {\n",
		"func (f *flow) send(s segment) {\n	defer time.EnterSystem()()\n",
	},
	{
		memnet, "conn.go",
		"func (f *flow) deliver() {\n",
		"func (f *flow) deliver() {\n	defer time.EnterSystem()()\n",
	},
	{
		memnet, "host.go",
		"	n.mu.Unlock()\n	defer n.mu.Lock()\n	timer := time.NewTimer(d)\n",
		"	n.mu.Unlock()\n	defer n.mu.Lock()\n	defer time.EnterSystem()()\n	timer := time.NewTimer(d)\n",
	},
	{
		memnet, "conn.go",
		"	d.at = at\n",
		"	if !at.IsZero() {\n		at = time.SystemNow().Add(time.Until(at))\n	}\n	defer time.EnterSystem()()\n	d.at = at\n",
	},
	{
		memnet, "conn.go",
		"func (d *deadline) expired() bool {\n",
		"func (d *deadline) expired() bool {\n	defer time.EnterSystem()()\n",
	},
}

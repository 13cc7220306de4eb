// Package fault is the fault run-queue, which fills the run queues of real cmd/node processes.
package fault

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/overlay"
)

const (
	// goroutines is half of what the rule "resources" allows, so the fault varies their turns instead.
	goroutines                  = 1000
	shortestQueue, longestQueue = 300 * time.Millisecond, 1500 * time.Millisecond
)

const (
	// bridge is a package that cmd/node can import, and that can import the harness's internal packages.
	bridge     = "example.com/gstate/jepsen-like/overlay/skew"
	nodeSource = `package main

import _ "` + bridge + `"
`
	bridgeSource = `package skew

import (
	"context"
	"os"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
)

func init() {
	if control := os.Getenv(runqueue.Variable); control != "" {
		go runqueue.Control(control).Follow(context.Background())
	}
}
`
)

// Overlay makes cmd/node follow its runqueue.Control. The fault has no effect on a binary without it.
func Overlay() overlay.Set {
	return overlay.Set{Name: runqueue.FaultName, Files: []overlay.File{
		{Package: "example.com/gstate/cmd/node", Name: "run_queue.go", Content: nodeSource},
		{Package: bridge, Name: "run_queue.go", Content: bridgeSource},
	}}
}

// Fault fills the run queue of its target, and of each other member with a probability of one half. It implements nemesis.Nemesis.
type Fault struct {
	dir string
	ids []string
	// loaded are the nodes of the last Start.
	loaded []string
}

// New returns the fault for the members ids of the run in dir.
func New(dir string, ids []string) *Fault { return &Fault{dir: dir, ids: ids} }

// Name returns runqueue.FaultName.
func (*Fault) Name() string { return runqueue.FaultName }

// Kind returns a kind of its own, so that the fault overlaps with all others.
func (*Fault) Kind() nemesis.Kind { return runqueue.FaultName }

// Available returns nil on Linux.
func (*Fault) Available() error { return runqueue.Supported() }

// Lasts returns a part of the period, but at least the time in which the longest queue takes effect.
func (*Fault) Lasts(period time.Duration) (least, most time.Duration) {
	return max(period/4, 2*time.Second), max(period*3/4, 3*time.Second)
}

// Start begins the load.
func (f *Fault) Start(target nemesis.Target) (detail string, err error) {
	queue := shortestQueue + time.Duration(target.Random.Int64N(int64(longestQueue-shortestQueue)))
	load := runqueue.Load{Goroutines: goroutines, Turn: queue * runqueue.Processors / goroutines}
	f.loaded = nil
	for _, id := range f.ids {
		if target.Random.IntN(2) == 0 || id == target.Node {
			f.loaded = append(f.loaded, id)
			err = errors.Join(err, runqueue.ControlOf(f.dir, id).Start(load))
		}
	}
	return fmt.Sprintf("%v on %s", queue.Round(time.Millisecond), strings.Join(f.loaded, ",")), err
}

// Stop ends the load. The effect is the longest wait that a node measured.
func (f *Fault) Stop(nemesis.Target) (effect string, err error) {
	var longest time.Duration
	for _, id := range f.loaded {
		longest = max(longest, runqueue.ControlOf(f.dir, id).Wait())
	}
	if longest > 0 {
		effect = fmt.Sprint("waited ", longest.Round(time.Millisecond))
	}
	return effect, f.Heal()
}

// Heal ends the load on all members.
func (f *Fault) Heal() (err error) {
	for _, id := range f.ids {
		err = errors.Join(err, runqueue.ControlOf(f.dir, id).Stop())
	}
	return err
}

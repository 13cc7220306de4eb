package general

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// clients is how many episodes run at a time.
const clients = 4

// Config is what the workload needs of a run.
type Config struct {
	Client   *client.Client
	Recorder *history.Recorder
	// Nodes are the IDs of the nodes.
	Nodes []string
	// Rate is the number of steps per second, over all episodes. It must be positive.
	Rate int
	// Random seeds the episodes.
	Random *rand.Rand
	// Idle reports whether the run is in a quiet period, in which no episode runs.
	Idle func() bool
	// KeepsHistory says that no fault of the run can destroy the nodes' history of changes.
	KeepsHistory bool
	// NewInspector returns the inspector of an episode. It may be nil.
	NewInspector func() Inspector
}

// Workload runs episodes. Create one with New.
type Workload struct {
	Config
	lanes []*lane
	// configured says that the cluster has the settings of settingsRequest.
	configured atomic.Bool
}

// lane is a client that plays one episode after another.
type lane struct {
	name     string
	random   *rand.Rand
	episodes int
}

// New returns a workload that has not sent anything yet.
func New(config Config) *Workload {
	w := &Workload{Config: config}
	for i := range clients {
		w.lanes = append(w.lanes, &lane{name: string(rune('p' + i)), random: rand.New(rand.NewPCG(config.Random.Uint64(), uint64(i)))})
	}
	return w
}

// Run runs episodes until working is done, and then waits for them to finish, which takes a few
// seconds at most. When ctx is done, requests in flight are cancelled. calm says that there are no
// faults. Run may be called again after it has returned.
func (w *Workload) Run(ctx, working context.Context, calm bool) {
	var running sync.WaitGroup
	for _, l := range w.lanes {
		running.Go(func() {
			for wait.For(working, w.interval()) {
				if w.Idle() {
					wait.For(working, time.Second)
					continue
				}
				l.episodes++
				name := fmt.Sprint(l.name, l.episodes)
				e := &episode{Workload: w, name: name, calm: calm, draw: newGenerator(l.random, name), model: timeline{root: rootOf(name)}}
				e.play(ctx, working, &running)
			}
		})
	}
	running.Wait()
}

// interval is the pause between the steps of one episode.
func (w *Workload) interval() time.Duration { return clients * time.Second / time.Duration(w.Rate) }

// send sends a request that the node may work on for timeout.
func (w *Workload) send(ctx context.Context, node string, m client.Message, timeout time.Duration) Reply {
	const grace = 400 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout+grace)
	defer cancel()
	m.Query.Set("timeout", timeout.String())
	status, body, err := w.Client.Send(ctx, node, m)
	if err != nil {
		return Reply{Unsent: client.Unsent(err)}
	}
	value, err := oracle.Parse(body)
	if err != nil {
		value = oracle.Bytes(body)
	}
	return Reply{Status: status, Body: oracle.Value{V: value}}
}

func (w *Workload) record(node string, step Step) {
	text, err := json.Marshal(step)
	if err != nil {
		panic("general: cannot encode a step as JSON: " + err.Error())
	}
	w.Recorder.Step(node, step.Episode, text)
}

const (
	// stallTimeout is how long a watch may lag behind a write when there are no faults.
	stallTimeout = checker.StaleMax
	// linger is how long a watcher waits for the last events otherwise.
	linger = 50 * time.Millisecond
	// historyWait is the least time for which a node waits for an unreachable member that may
	// have a part of the history: three of the harness's shortest election timeouts.
	historyWait = 600 * time.Millisecond
)

// watcher follows one query during an episode, on one node after another.
type watcher struct {
	*Workload
	episode string
	number  int
	calm    bool
	draw    *generator
	options Options
	// start is the revision at which the episode created its subtree.
	start uint64
	// over is closed after the last write of the episode.
	over <-chan struct{}
}

func (w *watcher) run(ctx context.Context) {
	if w.calm && w.number == 0 {
		w.stay(ctx)
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-w.over
		wait.For(ctx, linger)
		cancel()
	}()
	for ctx.Err() == nil {
		visit, leave := context.WithTimeout(ctx, w.interval()*time.Duration(pick(w.draw, 8, 25, 100)))
		w.follow(visit, true, func(client.Event) {})
		leave()
		// Changes accumulate meanwhile, and the next connection replays them.
		wait.For(ctx, w.interval()*time.Duration(pick(w.draw, 1, 1, 8)))
		if w.draw.oneIn(8) {
			w.options.Since = pick(w.draw, 0, w.start)
		}
	}
	<-done
}

// stay keeps one connection without progress marks, which would hide a lost wake-up,
// until the result is gone with the episode's subtree.
func (w *watcher) stay(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	exists := make(chan bool)
	go func() {
		defer close(exists)
		w.follow(ctx, false, func(e client.Event) { exists <- e.Exists })
	}()
	var timeout <-chan time.Time
	over, present := w.over, false
	for waiting := true; waiting && (over != nil || present); {
		select {
		case present, waiting = <-exists:
		case <-over:
			over, timeout = nil, time.After(stallTimeout)
		case <-timeout:
			w.record("", Step{Episode: w.episode, Watch: &Watch{Watcher: w.number, Stalled: true}})
			waiting = false
		}
	}
	cancel()
	for range exists {
	}
}

// follow records the events of one connection until it or ctx ends.
func (w *watcher) follow(ctx context.Context, progress bool, received func(client.Event)) {
	node, parameters := pick(w.draw, w.Nodes...), w.draw.watchParameters(w.options)
	if progress {
		parameters.Set("progress", "1s")
	}
	record := func(entry Watch) {
		entry.Watcher = w.number
		w.record(node, Step{Episode: w.episode, Watch: &entry})
	}
	opened, began := w.options, time.Now()
	stream, err := w.Client.Subscribe(ctx, node, parameters)
	if rejection, ok := errors.AsType[*client.Rejection](err); ok {
		record(Watch{Open: &opened})
		record(Watch{Name: client.ErrorEvent, Data: rejection.Problem})
		w.options.Since = 0
	}
	if err != nil {
		return
	}
	defer stream.Close()
	record(Watch{Open: &opened})
	for {
		name, data, err := stream.NextRaw()
		if err != nil {
			return
		}
		event, err := client.ParseEvent(name, data)
		if err != nil {
			data = []byte(`"not JSON"`)
		}
		record(Watch{Name: name, Data: data, Retained: (w.calm || w.KeepsHistory) && time.Since(began) < historyWait})
		w.options.Since = event.Revision
		received(event)
	}
}

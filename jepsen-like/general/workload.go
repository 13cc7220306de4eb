package general

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/internal/wait"
	"example.com/gstate/jepsen-like/oracle"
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
	// OlderRelease says that some nodes may be unable to read earlier revisions.
	OlderRelease bool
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

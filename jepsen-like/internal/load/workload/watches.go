package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/load/mix"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	// itemsWatched is small, so that most writes affect most streams.
	itemsWatched = 8
	// An item is replaced after watchedUnknown unknown outcomes, before its history becomes
	// ambiguous.
	watchedUnknown    = 3
	watchedParent     = "watched"
	fieldOn, fieldOff = "on", "off"
)

// Watches writes to a few items while eight streams watch them and move between nodes. Create one
// with NewWatches.
type Watches struct {
	nodes []string
	mu    struct {
		sync.Mutex
		items [itemsWatched]watchedItem
		// abandoned are the abandoned items that are not removed yet. Until then they are in every
		// result.
		abandoned []string
	}
	streams []*stream
}

// watchedItem is the current item of one slot.
type watchedItem struct {
	// generation is part of the item's name. unknown counts its writes with an unknown outcome.
	generation, unknown int
}

// NewWatches returns the workload for the given nodes.
func NewWatches(nodes []string) *Watches {
	return &Watches{nodes: nodes, streams: newStreams()}
}

func (w *Watches) Name() string { return "watches" }

// Needs returns the codes for writes to an existing and to a missing item.
func (w *Watches) Needs() []string { return []string{history.Exists, history.NotFound} }

// Next returns the removal of an abandoned item if there is one, and otherwise a random write.
func (w *Watches) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Watches) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := len(w.mu.abandoned) - 1; last >= 0 {
		item := w.mu.abandoned[last]
		w.mu.abandoned = w.mu.abandoned[:last]
		return history.Request{Workload: w.Name(), Node: node, Item: item, Function: history.Remove}
	}
	place := subset.Pick(random, "item", itemsWatched)
	functions := []history.Function{history.Insert, history.Put, history.Put, history.Update, history.Update, history.Remove}
	request := history.Request{
		Workload: w.Name(), Node: node, Item: w.nameLocked(place),
		Function: functions[subset.Pick(random, "call", len(functions))], Field: fieldOn,
	}
	if place%2 == 1 {
		request.Field = fieldOff
	}
	return request
}

func (w *Watches) nameLocked(place int) string {
	return fmt.Sprintf("%s/w%d-%d", watchedParent, place, w.mu.items[place].generation)
}

// Run performs the write, and abandons an item with too many unknown outcomes.
func (w *Watches) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	for place := range w.mu.items {
		if kind != history.Info || w.nameLocked(place) != request.Item {
			continue
		}
		at := &w.mu.items[place]
		if at.unknown++; at.unknown == watchedUnknown {
			w.mu.abandoned = append(w.mu.abandoned, request.Item)
			*at = watchedItem{generation: at.generation + 1}
		}
	}
	return kind, answer
}

// Check runs the item checker.
func (w *Watches) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Items(calls, dumps)
}

// Judge checks the streams' events.
func (w *Watches) Judge(events []history.Event, _, own []history.Call) []checker.Finding {
	watches := map[string]checker.Watch{}
	for _, s := range w.streams {
		watches[s.name] = s.watch
	}
	return checker.Watches(watchedParent, events, own, watches)
}

// Nodes is what a Follower reads from.
type Nodes interface {
	// Watch opens a watch on a node that resumes after the revision since, or starts from scratch if it
	// is 0.
	Watch(ctx context.Context, node string, parameters url.Values, since uint64) (*client.Stream, error)
	// Query returns the current result of a watch's query on a node.
	Query(ctx context.Context, node string, parameters url.Values) (client.Event, error)
}

// Follower is a workload with its own watchers, which run beside the clients and record their
// events.
type Follower interface {
	// Follow reads until ctx is done.
	Follow(ctx context.Context, random *rand.Rand, nodes Nodes, record *history.Recorder)
	// CatchUp reads the remaining events after the last change. It blocks until it has finished or
	// ctx is done.
	CatchUp(ctx context.Context, nodes Nodes, record *history.Recorder)
}

const (
	// stayLeast and stayMost bound how long a stream stays on one node.
	stayLeast, stayMost = 200 * time.Millisecond, 3 * time.Second
	// maxReadDelay is a slow reader's longest pause between events.
	maxReadDelay = 100 * time.Millisecond
	// retryPause is the pause after a node failed to serve a watch.
	retryPause = 50 * time.Millisecond
)

// stream is one watcher of a query, across all nodes that it connects to.
type stream struct {
	name       string
	parameters url.Values
	slow       bool
	watch      checker.Watch
	// since is the revision of the last event, or 0 for a fresh start.
	since uint64
}

// newStreams returns the streams: of one item, of all items, of those that match a filter, and of
// their count.
func newStreams() []*stream {
	one := url.Values{"path": {watchedParent + ".w0-0"}}
	all := url.Values{"path": {watchedParent}}
	on := url.Values{"path": {watchedParent}, "query": {`{"_":{"on":1},"where":{"on":{">":0}},"keyed":true}`}}
	number := url.Values{"path": {watchedParent}, "query": {`{"_":"$count"}`}}
	return []*stream{
		newStream("one-every", one, "every", checker.Watch{Every: true, Result: firstOf}),
		newStream("all-every", all, "every", checker.Watch{Every: true, Whole: true, Result: allOf}),
		newStream("all-strict", all, "end-when-slow", checker.Watch{Every: true, Strict: true, Whole: true, Result: allOf}),
		newStream("all-every-slow", all, "every", checker.Watch{Every: true, Whole: true, Result: allOf}),
		newStream("all-latest-slow", all, "", checker.Watch{Result: allOf}),
		newStream("on-every", on, "every", checker.Watch{Every: true, Result: onOf}),
		newStream("on-latest", on, "", checker.Watch{Result: onOf}),
		newStream("number-every", number, "every", checker.Watch{Every: true, Result: numberOf}),
	}
}

func newStream(name string, parameters url.Values, mode string, watch checker.Watch) *stream {
	s := &stream{name: name, parameters: maps.Clone(parameters), slow: strings.HasSuffix(name, "slow"), watch: watch}
	if mode != "" {
		s.parameters.Set(mode, "true")
	}
	return s
}

// These functions compute the expected results of the queries. Before the first item there is no
// result.

func firstOf(items map[string]any) any { return items["w0-0"] }

func allOf(items map[string]any) any {
	if items == nil {
		return nil
	}
	return items
}

func onOf(items map[string]any) any {
	if items == nil {
		return nil
	}
	on := map[string]any{}
	for key, item := range items {
		if fields, ok := item.(map[string]any); ok && fields[fieldOn] != nil {
			on[key] = item
		}
	}
	return on
}

func numberOf(items map[string]any) any {
	if items == nil {
		return nil
	}
	return float64(len(items))
}

// Follow runs all streams until ctx is done.
func (w *Watches) Follow(ctx context.Context, random *rand.Rand, nodes Nodes, record *history.Recorder) {
	var readers sync.WaitGroup
	for _, s := range w.streams {
		own := rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
		readers.Go(func() {
			for ctx.Err() == nil {
				s.visit(ctx, own, w.nodes[own.IntN(len(w.nodes))], nodes, record)
			}
		})
	}
	readers.Wait()
}

// visit reads from one node for a random time.
func (s *stream) visit(ctx context.Context, random *rand.Rand, node string, nodes Nodes, record *history.Recorder) {
	staying, leave := context.WithTimeout(ctx, stayLeast+time.Duration(random.Int64N(int64(stayMost-stayLeast))))
	defer leave()
	served := s.read(staying, node, nodes, record, func(client.Event) bool {
		if s.slow {
			wait.For(staying, time.Duration(random.Int64N(int64(maxReadDelay))))
		}
		return true
	})
	if !served {
		wait.For(ctx, retryPause)
	}
}

// read opens the watch on a node and records its events while more returns true and ctx is not
// done. It reports whether the node served the watch.
func (s *stream) read(ctx context.Context, node string, nodes Nodes, record *history.Recorder, more func(client.Event) bool) bool {
	record.Open(node, s.name, s.since)
	watch, err := nodes.Watch(ctx, node, s.parameters, s.since)
	if errors.Is(err, client.ErrForgotten) {
		s.since = 0
	}
	if err != nil {
		return false
	}
	defer watch.Close()
	for {
		event, err := watch.Next()
		if err != nil {
			return true
		}
		if event.Name == client.ErrorEvent {
			s.since = 0
			return true
		}
		s.since = event.Revision
		record.Tell(history.Told, node, event.Revision, s.recorded(event))
		if !more(event) {
			return true
		}
	}
}

// recorded converts an event for the history.
func (s *stream) recorded(event client.Event) history.Telling {
	result := history.Telling{Stream: s.name, Synced: event.Synced || event.Name == client.SyncedEvent, Reset: event.Reset}
	if event.Name == "" {
		result.Result, result.Nothing = string(event.Result), !event.Exists
	}
	return result
}

// CatchUp syncs each stream on one node, and runs its query on another.
func (w *Watches) CatchUp(ctx context.Context, nodes Nodes, record *history.Recorder) {
	var readers sync.WaitGroup
	for i, s := range w.streams {
		readers.Go(func() {
			node, other := w.nodes[i%len(w.nodes)], w.nodes[(i+1)%len(w.nodes)]
			for synced := false; !synced && ctx.Err() == nil; {
				served := s.read(ctx, node, nodes, record, func(event client.Event) bool {
					synced = s.recorded(event).Synced
					return !synced
				})
				if !served {
					wait.For(ctx, retryPause)
				}
			}
			if event, err := nodes.Query(ctx, other, s.parameters); err == nil {
				record.Tell(history.Asked, other, event.Revision, s.recorded(event))
			}
		})
	}
	readers.Wait()
}

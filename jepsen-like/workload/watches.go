package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/history"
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

// Name returns "watches".
func (w *Watches) Name() string { return "watches" }

// Needs returns the codes for writes to an existing and to a missing item.
func (w *Watches) Needs() []string { return []string{history.Exists, history.NotFound} }

// Next returns the removal of an abandoned item if there is one, and otherwise a random write.
func (w *Watches) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last := len(w.mu.abandoned) - 1; last >= 0 {
		item := w.mu.abandoned[last]
		w.mu.abandoned = w.mu.abandoned[:last]
		return history.Request{Workload: w.Name(), Node: node, Item: item, Function: history.Remove}
	}
	place := random.IntN(itemsWatched)
	functions := []history.Function{history.Insert, history.Put, history.Put, history.Update, history.Update, history.Remove}
	request := history.Request{
		Workload: w.Name(), Node: node, Item: w.nameLocked(place),
		Function: functions[random.IntN(len(functions))], Field: fieldOn,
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
	if kind == history.Info {
		w.countUnknown(request.Item)
	}
	return kind, answer
}

func (w *Watches) countUnknown(item string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for place := range w.mu.items {
		at := &w.mu.items[place]
		if w.nameLocked(place) != item {
			continue
		}
		if at.unknown++; at.unknown == watchedUnknown {
			w.mu.abandoned = append(w.mu.abandoned, item)
			*at = watchedItem{generation: at.generation + 1}
		}
		return
	}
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

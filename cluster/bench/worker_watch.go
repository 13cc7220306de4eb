package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Timestamp records when a write was issued, acknowledged or seen by a watcher. At is in Unix nanoseconds,
// and all nodes share the machine's clock.
type Timestamp struct {
	// Number is the index of the write in its series, and Watcher that of the watcher on its node.
	Number, Watcher int
	At              int64
}

// PacedWrites is a series of Count writes of one key, at intervals of Apart.
type PacedWrites struct {
	Key   string
	Count int
	Apart time.Duration
	// FromIssue stamps each write when it is issued, instead of when it is acknowledged.
	FromIssue bool
}

// Write performs the writes and returns when each was acknowledged, or issued.
func (w *Worker) Write(pace PacedWrites, stamps *[]Timestamp) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(pace.Count)*pace.Apart+readyTimeout)
	defer cancel()
	ticks := time.NewTicker(pace.Apart)
	defer ticks.Stop()
	for i := range pace.Count {
		<-ticks.C
		at := time.Now()
		if err := w.member.Write(ctx, pace.Key, strconv.Itoa(i)); err != nil {
			return err
		}
		if !pace.FromIssue {
			at = time.Now()
		}
		*stamps = append(*stamps, Timestamp{Number: i, At: at.UnixNano()})
	}
	return nil
}

// eventLog records the events that a node's watchers receive.
type eventLog struct {
	mu     sync.Mutex
	stamps []Timestamp
	err    error
	stop   context.CancelFunc
}

// WatchSpec describes Count watchers of Key. If Own is set, each watches its own key with that prefix.
type WatchSpec struct {
	Key   string
	Count int
	Own   bool
}

// Watch starts watchers, and blocks until none of them can miss a later write.
func (w *Worker) Watch(spec WatchSpec, _ *struct{}) error {
	ctx, stop := context.WithCancel(context.Background())
	events := &eventLog{stop: stop}
	w.events = events
	var starting sync.WaitGroup
	for i := range spec.Count {
		key := spec.Key
		if spec.Own {
			key += strconv.Itoa(i)
		}
		starting.Add(1)
		ready := sync.OnceFunc(starting.Done)
		go func() {
			defer ready() // also when the watch ends at once
			events.fail(w.watcher.Watch(ctx, key, ready, func(value string) { events.record(i, value) }))
		}()
	}
	starting.Wait()
	return nil
}

func (t *eventLog) record(watcher int, value string) {
	at := time.Now().UnixNano()
	number, err := strconv.Atoi(value)
	if err != nil {
		t.fail(err)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stamps = append(t.stamps, Timestamp{number, watcher, at})
}

func (t *eventLog) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.err = errors.Join(t.err, err)
}

// Told cancels the watchers and returns the timestamps of their events. It does not wait for them to exit,
// because etcd's may never do so.
func (w *Worker) Told(_ struct{}, stamps *[]Timestamp) error {
	w.events.mu.Lock()
	defer w.events.mu.Unlock()
	*stamps = slices.Clone(w.events.stamps)
	w.events.stop()
	return w.events.err
}

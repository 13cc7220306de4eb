package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// Recorder orders events, keeps them in memory and writes them out. It is safe for concurrent use.
// Create one with NewRecorder.
type Recorder struct {
	start time.Time
	mu    struct {
		sync.Mutex
		events []Event
		// number is the last operation number assigned.
		number int64
		// lines writes to out. After a write error, events are kept in memory only, so that the run
		// can still be checked.
		lines *json.Encoder
		out   *bufio.Writer
	}
}

// NewRecorder returns a recorder that writes each event to out as a line of JSON, and starts the
// run's clock. The caller closes out after Flush.
func NewRecorder(out io.Writer) *Recorder {
	r := &Recorder{start: time.Now()}
	r.mu.out = bufio.NewWriter(out)
	r.mu.lines = json.NewEncoder(r.mu.out)
	return r
}

// Invoke records that the request is about to be sent, and returns it with its number.
func (r *Recorder) Invoke(process int, request Request) Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.number++
	request.Number = r.mu.number
	r.addLocked(Event{Kind: Invoke, Process: process, Request: request})
	return request
}

// Complete records the outcome of a request that Invoke returned.
func (r *Recorder) Complete(process int, request Request, kind Kind, answer Answer) {
	r.add(Event{Kind: kind, Process: process, Request: request, Answer: answer})
}

// Fault records an action of the nemesis on a node. detail is optional.
func (r *Recorder) Fault(function Function, node, detail string) {
	r.add(Event{Kind: Info, Process: Nemesis, Function: function, Node: node, Detail: detail})
}

// Look records a status sample of a node.
func (r *Recorder) Look(node string, sample Sample) {
	r.observe(Event{Function: Looked, Node: node, Sample: sample})
}

// Settle records that the cluster has recovered from all faults.
func (r *Recorder) Settle() { r.observe(Event{Function: Settled}) }

// Open records that a stream is about to be opened on a node, resuming from the revision since.
func (r *Recorder) Open(node, stream string, since uint64) {
	r.observe(Event{Function: Opened, Node: node, AtLeast: since, Stream: stream})
}

// Tell records a watch event, or the result of the watch's final query.
func (r *Recorder) Tell(function Function, node string, revision uint64, telling Telling) {
	r.observe(Event{Function: function, Node: node, Revision: revision, Telling: telling})
}

// Step records a step of an episode of the general workload.
func (r *Recorder) Step(node, episode string, exchange json.RawMessage) {
	r.observe(Event{Function: Stepped, Node: node, Item: episode, Exchange: exchange})
}

func (r *Recorder) observe(event Event) {
	event.Kind, event.Process = Info, Onlooker
	r.add(event)
}

func (r *Recorder) add(event Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.addLocked(event)
}

// addLocked reads the clock under the lock, so that times increase with indexes.
func (r *Recorder) addLocked(event Event) {
	event.Index = len(r.mu.events)
	event.Time = r.Elapsed()
	r.mu.events = append(r.mu.events, event)
	// Flush returns the writer's error, and encoding an event cannot fail.
	_ = r.mu.lines.Encode(event)
}

// Began returns the start time of the run.
func (r *Recorder) Began() time.Time { return r.start }

// Elapsed returns the time since the start of the run.
func (r *Recorder) Elapsed() time.Duration { return time.Since(r.start) }

// Since returns the events from index on. The slice is shared and must not be modified.
func (r *Recorder) Since(index int) []Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.mu.events[index:])
}

// Events returns all events so far. The slice is shared and must not be modified.
func (r *Recorder) Events() []Event { return r.Since(0) }

// Flush writes the buffered events and returns the first error of any write. After an error the
// file is incomplete, but the events in memory are not.
func (r *Recorder) Flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.mu.out.Flush(); err != nil {
		return fmt.Errorf("history file: %w", err)
	}
	return nil
}

// ErrInvalid is matched by the error of Validate.
var ErrInvalid = errors.New("incomplete or corrupt history")

// Validate returns an error if events that were read from a file cannot be checked: an event or an
// invocation is missing, time goes back, or a transaction is malformed. A history may end at any
// point.
func Validate(events []Event) error {
	waiting := map[int64]Request{}
	var now time.Duration
	for i, event := range events {
		if event.Index != i {
			return fmt.Errorf("%w: found event %d, want event %d", ErrInvalid, event.Index, i)
		}
		if event.Time < now {
			return fmt.Errorf("%w: event %d is at %v, before its predecessor at %v", ErrInvalid, i, event.Time, now)
		}
		now = event.Time
		if event.Process < 0 {
			continue
		}
		asked, waits := waiting[event.Number]
		switch {
		case event.Kind == Invoke:
			waiting[event.Number] = event.Request
		case !waits:
			return fmt.Errorf("%w: event %d completes operation %d, which is not in flight", ErrInvalid, i, event.Number)
		default:
			delete(waiting, event.Number)
		}
		if problem := malformed(event, asked); problem != "" {
			return fmt.Errorf("%w: event %d %s", ErrInvalid, i, problem)
		}
	}
	return nil
}

// malformed describes what is wrong with a transaction or its response, or returns "".
func malformed(event Event, asked Request) string {
	if event.Kind == OK && asked.Function == Transact && len(event.Results) != len(asked.Then) {
		return fmt.Sprintf("has %d results for %d operations", len(event.Results), len(asked.Then))
	}
	for _, clause := range event.Then {
		if clause.Function == Append && json.Unmarshal(clause.Value, new(int)) != nil {
			return fmt.Sprintf("appends %q, want a number", clause.Value)
		}
	}
	return ""
}

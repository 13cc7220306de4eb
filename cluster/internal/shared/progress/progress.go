// Package progress reports what a node's long steps do and how far they are, so that they do not look hung.
package progress

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// quietFor is how long a tracker must be busy before it reports anything, and how often it then looks for steps to log.
	quietFor = 5 * time.Second
	// The pause between the lines of one step doubles up to maxPause, so that a stuck step does not fill the log.
	maxPause = time.Minute
)

// Unit is what a step counts.
type Unit string

// Values of Unit. A step that is Uncounted only says what it does.
const (
	Bytes     Unit = "bytes"
	Entries   Unit = "entries"
	Uncounted Unit = ""
)

// Tracker holds the steps that are in progress on one node. It is busy from the beginning of a step until no step is left,
// and has a goroutine only meanwhile. Once it has been busy for quietFor, it reports all its steps. An operation that consists
// of several short steps is therefore reported too, if it calls Hold.
//
// A nil *Tracker and a nil *Step do nothing. Both types are safe for concurrent use.
type Tracker struct {
	log hclog.Logger

	// mu also guards the fields of the steps. It is never held while a line is logged.
	mu    sync.Mutex
	steps []*Step
	// busy is nil while steps is empty.
	busy *period
}

// period is a time in which a tracker is busy. The last step closes stop, and waits until the goroutine has closed stopped.
type period struct {
	began         time.Time
	stop, stopped chan struct{}
}

// NewTracker returns an idle tracker.
func NewTracker(log hclog.Logger) *Tracker { return &Tracker{log: log} }

// Step is a piece of work in progress.
type Step struct {
	tracker *Tracker
	began   time.Time
	phase
	// due is when the step is logged again. It is zero until the first line.
	due time.Time
}

// phase is what a step does now. total is 0 if it is unknown.
type phase struct {
	what        string
	unit        Unit
	done, total int64
	// finally, if not empty, replaces the description once done has reached total.
	finally string
	// poll, if not nil, replaces done.
	poll func() int64
}

// Begin starts a step, which the caller must end. what must not hold secrets, because a readiness probe shows it to anyone.
// total is 0 if it is unknown.
func (t *Tracker) Begin(what string, unit Unit, total int64) *Step {
	if t == nil {
		return nil
	}
	s := &Step{tracker: t, began: time.Now(), what: what, unit: unit, total: total}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.steps = append(t.steps, s); t.busy == nil {
		t.busy = &period{s.began, make(chan struct{}), make(chan struct{})}
		go t.run(t.busy)
	}
	return s
}

// Hold starts a step that keeps the tracker busy, and is not reported itself.
func (t *Tracker) Hold() *Step { return t.Begin("", Uncounted, 0) }

// Report describes the steps in one line. It returns "" unless the tracker has been busy for long.
func (t *Tracker) Report() string {
	if t == nil {
		return ""
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.busy == nil || time.Since(t.busy.began) < quietFor {
		return ""
	}
	var parts []string
	for _, s := range t.steps {
		if s.what != "" {
			parts = append(parts, s.describe())
		}
	}
	return strings.Join(parts, "; ")
}

func (t *Tracker) run(busy *period) {
	defer close(busy.stopped)
	ticker := time.NewTicker(quietFor)
	defer ticker.Stop()
	for {
		select {
		case <-busy.stop:
			return
		case <-ticker.C:
		}
		for _, args := range t.takeDue(busy) {
			t.log.Info("long step in progress", args...)
		}
	}
}

// takeDue returns the arguments of a log line for each step that is due.
func (t *Tracker) takeDue(busy *period) (lines [][]any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, s := range t.steps {
		if t.busy != busy || s.what == "" || now.Before(s.due) {
			continue
		}
		elapsed := now.Sub(s.began)
		s.due = now.Add(min(elapsed, maxPause) - quietFor/2) // the nearest tick
		lines = append(lines, []any{"step", s.describe(), "elapsed", elapsed.Round(time.Second)})
	}
	return lines
}

func (p *phase) describe() string {
	done := p.done
	if p.poll != nil {
		done = p.poll()
	}
	switch {
	case p.unit == Uncounted:
		return p.what
	case p.total <= 0:
		return fmt.Sprintf("%s: %d %s", p.what, done, p.unit)
	case done >= p.total && p.finally != "":
		return p.finally
	}
	done = min(done, p.total)
	return fmt.Sprintf("%s: %d of %d %s (%d%%)", p.what, done, p.total, p.unit, 100*done/p.total)
}

func (s *Step) update(change func()) {
	if s == nil {
		return
	}
	s.tracker.mu.Lock()
	defer s.tracker.mu.Unlock()
	change()
}

// Next starts another phase of the step. Its arguments are those of Tracker.Begin.
func (s *Step) Next(what string, unit Unit, total int64) {
	s.update(func() { s.phase = phase{what: what, unit: unit, total: total} })
}

// Finally says what the current phase does once it has counted its total.
func (s *Step) Finally(what string) { s.update(func() { s.finally = what }) }

// Add counts n more units.
func (s *Step) Add(n int64) { s.update(func() { s.done += n }) }

// Set replaces the count and the total.
func (s *Step) Set(done, total int64) { s.update(func() { s.done, s.total = done, total }) }

// Poll makes the current phase get its count from done, which must not block.
func (s *Step) Poll(done func() int64) { s.update(func() { s.poll = done }) }

// End ends the step, whether or not it has succeeded, and logs that if the step was logged before. It is idempotent.
func (s *Step) End() {
	var idle *period
	var last string
	s.update(func() {
		t := s.tracker
		i := slices.Index(t.steps, s)
		if i < 0 {
			return
		}
		if t.steps = slices.Delete(t.steps, i, i+1); len(t.steps) == 0 {
			idle, t.busy = t.busy, nil
		}
		if !s.due.IsZero() {
			last = s.what
		}
	})
	if idle != nil {
		close(idle.stop)
		<-idle.stopped
	}
	if last != "" {
		s.tracker.log.Info("long step has ended", "step", last, "took", time.Since(s.began).Round(100*time.Millisecond))
	}
}

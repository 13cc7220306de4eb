package general

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/history"
)

// Report is the result of Check.
type Report struct {
	// Findings has the first violation of each episode.
	Findings []checker.Finding
	// Foreign reports to the other checkers which revisions the workload accounts for.
	Foreign checker.Foreign
	// The counts say how much was checked. Abandoned episodes are checked up to their
	// last known revision.
	Episodes, Abandoned, Writes, Reads, Events int
}

// String summarizes how much was checked.
func (r Report) String() string {
	return fmt.Sprintf("%d episodes (%d abandoned), %d writes, %d reads, %d watch events", r.Episodes, r.Abandoned, r.Writes, r.Reads, r.Events)
}

// recorded is a step with its place in the history.
type recorded struct {
	Step
	event *history.Event
}

// Check compares all steps in a history with the model.
func Check(events []history.Event) Report {
	var report Report
	var order []string
	episodes := map[string][]*history.Event{}
	for i := range events {
		if event := &events[i]; event.Function == history.Stepped {
			if episodes[event.Item] == nil {
				order = append(order, event.Item)
			}
			episodes[event.Item] = append(episodes[event.Item], event)
		}
	}
	for _, name := range order {
		report.Episodes++
		report.Foreign.Key = Key
		if event, err := report.checkEpisode(name, episodes[name]); err != nil {
			report.Foreign.Most = math.MaxUint32
			report.Findings = append(report.Findings, checker.Finding{Rule: Key, Event: event.Index, At: event.Time,
				Text: fmt.Sprintf("episode %s, event %d, node %s: %v\n    %.1500s", name, event.Index, event.Node, err, event.Exchange)})
		}
	}
	return report
}

// checkEpisode returns the first violation of an episode, with its event.
func (r *Report) checkEpisode(name string, events []*history.Event) (*history.Event, error) {
	t := &timeline{root: rootOf(name)}
	var watches []recorded
	for _, event := range events {
		var step Step
		if err := json.Unmarshal(event.Exchange, &step); err != nil {
			return event, fmt.Errorf("unreadable step: %w", err)
		}
		if step.Watch != nil {
			watches = append(watches, recorded{step, event})
		} else if err := r.checkStep(t, step); err != nil {
			return event, err
		}
	}
	horizon := uint64(math.MaxUint64)
	if t.indeterminate > 0 || t.expiring() != nil {
		r.Abandoned++
		// Each indeterminate write may take a revision, and so may the expiry of a lease.
		horizon, r.Foreign.Most = t.known, r.Foreign.Most+uint64(t.indeterminate)+1
	}
	for _, c := range t.changes {
		// Leases that expire together share a revision.
		if r.Foreign.Most++; !slices.Contains(c.Reasons, "lease") {
			r.Foreign.Least++
		}
	}
	watchers := map[int]*watcherModel{}
	for _, step := range watches {
		if watchers[step.Watch.Watcher] == nil {
			watchers[step.Watch.Watcher] = &watcherModel{timeline: t, horizon: horizon, results: map[int]result{}}
		}
		w := watchers[step.Watch.Watcher]
		if err := w.check(*step.Watch); err != nil {
			options, _ := json.Marshal(w.options) // it was read from JSON
			return step.event, fmt.Errorf("%w\n    watch %s", err, options)
		}
		r.Events++
	}
	return nil, nil
}

func (r *Report) checkStep(t *timeline, step Step) error {
	switch {
	case step.Mismatch != "":
		return errors.New(step.Mismatch)
	case step.Discard:
		r.Foreign.Most++
		t.indeterminate++
	case step.Read != nil:
		r.Reads++
		return t.read(*step.Read)
	case step.Probe != nil:
		if got := step.Probe.Reply; got.code() != step.Probe.Want || got.Status != statuses[step.Probe.Want] {
			return fmt.Errorf("the request %s returned status %d %s, want %s", step.Probe.Name, got.Status, got.code(), step.Probe.Want)
		}
	default:
		r.Writes += len(step.Writes)
		return t.write(step.Writes)
	}
	return nil
}

package general

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"sort"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/oracle"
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

// timeline is the model's history of one episode. The workload keeps one to draw
// meaningful requests, and the checker builds it again from the steps.
type timeline struct {
	// level is Write.Level of the last successful write.
	level uint64
	root  oracle.Path
	// state is the newest one. It differs from that of the last change in lifetimes
	// and quotas, which take no revision.
	state   oracle.State
	changes []change
	// known is the newest revision that a response has shown.
	known uint64
	// indeterminate counts the writes whose outcome stayed unknown.
	indeterminate int
	// linked caches the result of links.
	linked *bool
}

// change is a revision that changed the episode's subtree.
type change struct {
	revision uint64
	oracle.Outcome
}

// index returns how many changes there are up to a revision.
func (t *timeline) index(revision uint64) int {
	return sort.Search(len(t.changes), func(i int) bool { return t.changes[i].revision > revision })
}

// after returns the state after the first n changes.
func (t *timeline) after(n int) oracle.State {
	if n == 0 {
		return oracle.State{}
	}
	return t.changes[n-1].State
}

func (t *timeline) at(revision uint64) oracle.State { return t.after(t.index(revision)) }

// expiring returns the path of the item whose short lease is running, or nil.
func (t *timeline) expiring() oracle.Path { return t.state.Leased(shortLease) }

func (t *timeline) advance(outcome oracle.Outcome, revision uint64) {
	if outcome.Changed {
		t.changes = append(t.changes, change{revision, outcome})
	}
	t.state, t.known = outcome.State, max(t.known, revision)
}

// write checks the responses to concurrent writes, and applies those that succeeded
// in the order of their revisions. A rejection must fit one of the states on the way.
func (t *timeline) write(writes []Write) error {
	if slices.ContainsFunc(writes, func(w Write) bool { return w.Reply.unknown() }) {
		t.indeterminate += len(writes)
		return nil
	}
	writes = slices.SortedStableFunc(slices.Values(writes), func(a, b Write) int { return cmp.Compare(a.Reply.revision(), b.Reply.revision()) })
	states, floor := []oracle.State{t.state}, t.known
	for _, w := range writes {
		if !w.Reply.succeeded() {
			continue
		}
		var matching []oracle.Outcome
		var err error
		for _, outcome := range w.outcomes(t.state, max(w.Reply.revision(), t.known+1)) {
			if err = checkSuccess(w, outcome, t.known); err == nil {
				matching = append(matching, outcome)
			}
		}
		switch {
		case len(matching) == 0:
			return err
		case len(matching) > 1 && !t.sameEffect(matching[0], matching[1]):
			// The response does not show by the rules of which feature level the write was applied.
			t.indeterminate += len(writes)
			return nil
		}
		t.advance(matching[0], w.Reply.revision())
		t.level = w.Level
		states = append(states, t.state)
	}
	for _, w := range writes {
		if w.Reply.succeeded() || w.Reply.unserved() {
			continue
		}
		var outcomes []oracle.Outcome
		for _, s := range states {
			outcomes = append(outcomes, w.outcomes(s, t.known+1)...)
		}
		var err error
		for _, outcome := range outcomes {
			if err = checkRejection(w, outcome, floor); err == nil {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sameEffect reports whether two outcomes leave the episode with the same value and revision.
func (t *timeline) sameEffect(a, b oracle.Outcome) bool {
	x, y := a.State.Get(t.root), b.State.Get(t.root)
	if x == nil || y == nil {
		return x == y
	}
	return a.Changed == b.Changed && oracle.Equal(x.Value(), y.Value())
}

func checkSuccess(w Write, want oracle.Outcome, known uint64) error {
	revision := w.Reply.revision()
	switch {
	case want.Code != "":
		return fmt.Errorf("a write succeeded, want %s at %v", want.Code, want.Path)
	case revision < known || want.Changed && revision == known:
		return fmt.Errorf("a write got revision %d, want a later one: an earlier operation saw revision %d", revision, known)
	case w.Route != ViaTransaction:
		return nil
	}
	results := want.Results
	if got, _ := w.Reply.field("results").([]any); w.Reply.Resolved {
		// An outcome may omit trailing nulls.
		for len(results) > len(got) && results[len(results)-1] == nil {
			results = results[:len(results)-1]
		}
	}
	return difference("response", w.Reply.Body.V, map[string]any{"revision": int64(revision), "else": want.Else, "results": results})
}

var statuses = map[string]int{
	oracle.NotFound: http.StatusNotFound, oracle.Exists: http.StatusConflict, oracle.WrongKind: http.StatusConflict,
	oracle.Conflict: http.StatusPreconditionFailed, oracle.TooLarge: http.StatusRequestEntityTooLarge,
	oracle.OverQuota: http.StatusInsufficientStorage, invalid: http.StatusBadRequest,
}

func checkRejection(w Write, want oracle.Outcome, floor uint64) error {
	got := w.Reply
	path, _ := got.field("path").(string)
	switch {
	case w.Route == ViaQuota && got.code() == oracle.TooLarge:
		// Abandoned episodes have used up the cluster's quotas.
	case want.Code == "" || got.code() != want.Code || got.Status != statuses[want.Code]:
		return fmt.Errorf("a write failed with %d %s, want %s", got.Status, got.code(), cmp.Or(want.Code, "success"))
	case got.Resolved:
	case want.Code != oracle.OverQuota && path != want.Path.String():
		return fmt.Errorf("a write failed at %q, want %q", path, want.Path)
	case want.Newest > 0 && got.revision() != want.Newest:
		return fmt.Errorf("a condition failed because of revision %d, want %d", got.revision(), want.Newest)
	case want.Newest == 0 && got.revision() < floor:
		return fmt.Errorf("a write failed at revision %d, want a later one: an earlier operation saw revision %d", got.revision(), floor)
	}
	return nil
}

// observe records a served read. While a short lease runs, the workload only gets the episode's
// root, whose "modified" reveals the revision of the expiry.
func (t *timeline) observe(r Read) {
	modified, _ := r.Reply.field("modified").(int64)
	if path := t.expiring(); path != nil && uint64(modified) > t.changes[len(t.changes)-1].revision {
		t.advance(t.state.Expire(path, uint64(modified), t.level < protectionFrom), uint64(modified))
	}
	t.known = max(t.known, r.Reply.revision())
}

// read checks a served read against the state of the revision that it names.
func (t *timeline) read(r Read) error {
	revision, floor := r.Reply.revision(), r.AtLeast
	if r.Linearizable {
		floor = max(floor, t.known)
	}
	if r.Exactly > 0 && revision != r.Exactly {
		return fmt.Errorf("a read of revision %d has status %d %s and revision %d", r.Exactly, r.Reply.Status, r.Reply.code(), revision)
	}
	t.observe(r)
	s := t.at(revision)
	var want map[string]any
	switch item := s.Get(r.Path); {
	case r.Query:
		result, exists := s.Eval(oracle.Query{Path: r.Path, Shape: r.Shape})
		want = map[string]any{"result": result, "exists": exists}
	case r.Search != "":
		want = s.Search(r.Path, r.Search, r.Page.Limit)
	case r.Page != nil:
		want = s.List(r.Path, *r.Page)
	case item != nil:
		want = item.Describe(r.Children)
	case r.Reply.code() != oracle.NotFound:
		return fmt.Errorf("a get at revision %d has status %d, want not_found", revision, r.Reply.Status)
	}
	switch {
	case want != nil && !r.Reply.succeeded():
		return fmt.Errorf("a read failed with %d %s", r.Reply.Status, r.Reply.code())
	case revision < floor:
		return fmt.Errorf("stale read: got revision %d, want at least %d", revision, floor)
	case want == nil:
		return nil
	}
	want["revision"] = int64(revision)
	return difference(fmt.Sprintf("at revision %d, response", revision), withoutUnmodeled(r.Reply.Body.V), want)
}

// withoutUnmodeled returns a copy of a response without the lifetimes and the memory of its items. The model has
// neither a clock nor a memory estimate, and a node reports current lifetimes even if it has moved past the revision that it read. It
// leaves stored values and results alone, which may have a key "ttl".
func withoutUnmodeled(response any) any {
	switch response := response.(type) {
	case []any:
		return mapped(response, withoutUnmodeled)
	case map[string]any:
		entry := maps.Clone(response)
		delete(entry, "ttl")
		delete(entry, "ephemeral")
		delete(entry, "memory")
		delete(entry, "dependent")
		for _, name := range []string{"item", "children", "found"} {
			if nested, ok := entry[name]; ok {
				entry[name] = withoutUnmodeled(nested)
			}
		}
		return entry
	}
	return response
}

// difference returns an error that names the first place where two values differ.
func difference(place string, got, want any) error {
	if oracle.Equal(got, want) {
		return nil
	}
	switch got := got.(type) {
	case map[string]any:
		if want, ok := want.(map[string]any); ok && slices.Equal(oracle.SortedKeys(got), oracle.SortedKeys(want)) {
			return cmp.Or(mapped(oracle.SortedKeys(got), func(key string) error { return difference(place+"."+key, got[key], want[key]) })...)
		}
	case []any:
		if want, ok := want.([]any); ok && len(got) == len(want) {
			for i := range got {
				if err := difference(fmt.Sprintf("%s[%d]", place, i), got[i], want[i]); err != nil {
					return err
				}
			}
		}
	}
	return fmt.Errorf("%s is %.400s, want %.400s", place, oracle.Text(got), oracle.Text(want))
}

package checker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// Watch describes what a watch stream must deliver.
type Watch struct {
	// Every requires an event for each change; otherwise intermediate results may be skipped.
	// Strict also forbids resets.
	Every, Strict bool
	// Whole is set if the result contains all items unchanged. Streams with Whole and Every are
	// checked against the writes, and all other streams against those.
	Whole bool
	// Result returns the expected result for the given items, or nil for no result.
	Result func(items map[string]any) any
}

// Watches checks the named streams against the writes to the items under parent.
//
// Even as a stream moves between nodes, its results must be correct, in revision order, not
// repeated, and different from their predecessor. A stream with Every must skip no change without
// reporting a reset. The last result must equal that of a query.
func Watches(parent string, events []history.Event, calls []history.Call, watches map[string]Watch) []Finding {
	streams := map[string][]history.Event{}
	for _, event := range events {
		if _, known := watches[event.Stream]; known {
			streams[event.Stream] = append(streams[event.Stream], event)
		}
	}
	w := watchChecker{parent: parent, writes: writesOf(calls), at: map[uint64]*watchedState{}}
	for _, name := range sortedKeys(streams) {
		if watch := watches[name]; watch.Whole && watch.Every {
			w.learn(streams[name])
		}
	}
	_, settled := history.SettledAt(events)
	for _, name := range sortedKeys(watches) {
		w.check(watches[name], streams[name])
		if all := streams[name]; settled && (len(all) == 0 || all[len(all)-1].Function != history.Asked) {
			w.findings = append(w.findings, Finding{Rule: "watches", Text: fmt.Sprintf("stream %s did not catch up after the faults were healed", name)})
		}
	}
	w.checkResets(watches, streams)
	return w.findings
}

// minResultsForResets is the number of results from which the share of resets is checked.
const minResultsForResets = 50

// checkResets returns an undecided finding if most results of the Every streams are resets, because a
// reset hides any skipped change. It counts the streams together: a single one may see little but
// resets if its result seldom changes and the nodes often lose their history.
func (w *watchChecker) checkResets(watches map[string]Watch, streams map[string][]history.Event) {
	results, resets := 0, 0
	for name, watch := range watches {
		for _, event := range streams[name] {
			if watch.Every && event.Function == history.Told && event.Result != "" {
				results++
				if event.Reset {
					resets++
				}
			}
		}
	}
	if results >= minResultsForResets && resets*2 > results {
		w.findings = append(w.findings, Finding{Rule: "watches", Undecided: true, Text: fmt.Sprintf(
			"cannot check for skipped changes: %d of %d results on streams of every change were resets", resets, results)})
	}
}

// watchChecker holds the watched items at each revision that a stream reported.
type watchChecker struct {
	parent   string
	writes   writes
	at       map[uint64]*watchedState
	findings []Finding
}

// watchedState is the items at one revision, and the event that first reported them.
type watchedState struct {
	items map[string]any
	by    history.Event
}

func (w *watchChecker) find(event history.Event, text string, values ...any) {
	w.findings = append(w.findings, Finding{Rule: "watches", At: event.Time, Event: event.Index, Text: fmt.Sprintf(
		"stream %s on node %s, event %d at revision %d: %s", event.Stream, event.Node, event.Index, event.Revision, fmt.Sprintf(text, values...))})
}

// resultOf returns an event's result, or nil if it has none or it is invalid JSON.
func resultOf(event history.Event) any {
	var result any
	if event.Nothing || json.Unmarshal([]byte(event.Result), &result) != nil {
		return nil
	}
	return result
}

// learn records the states that a Whole stream reports, and compares them with the writes.
func (w *watchChecker) learn(events []history.Event) {
	var last *watchedState
	reached := uint64(0)
	for _, event := range events {
		switch {
		case event.Function == history.Opened && event.AtLeast == 0:
			last = nil
			continue
		case event.Function != history.Told:
			continue
		case event.Result == "" && last == nil:
			continue
		case event.Result == "":
			w.stay(last, reached, event.Revision, event)
		default:
			items, _ := resultOf(event).(map[string]any)
			now := &watchedState{items, event}
			now.share(last)
			if last != nil && !event.Reset && reached < event.Revision {
				w.stay(last, reached, event.Revision-1, event)
				w.step(last, now)
			}
			w.set(event.Revision, now)
			last = now
		}
		reached = event.Revision
	}
}

// share reuses unchanged items of the previous state to save memory. A long run has thousands of
// states, and most differ in one item.
func (s *watchedState) share(before *watchedState) {
	if before == nil {
		return
	}
	for item, value := range s.items {
		if old, is := before.items[item]; is && reflect.DeepEqual(old, value) {
			s.items[item] = old
		}
	}
}

// stay records that nothing changed in the revisions (after, to].
func (w *watchChecker) stay(last *watchedState, after, to uint64, by history.Event) {
	for revision := after + 1; revision <= to; revision++ {
		if missed, is := w.writes.made[revision]; is {
			w.find(by, "skipped event: want one for the write at revision %d: %s", revision, describe(missed))
			return
		}
		w.set(revision, last)
	}
}

// step compares a change with the write that made it.
func (w *watchChecker) step(last, now *watchedState) {
	changed := differences(last.items, now.items)
	if len(changed) != 1 {
		w.find(now.by, "%d items changed in one revision, want 1", len(changed))
		return
	}
	item, value := w.parent+"/"+changed[0], now.items[changed[0]]
	explains := func(write history.Call) bool { return write.Item == item && valueOf(write) == numberIn(value) }
	if write, known := w.writes.made[now.by.Revision]; known {
		if !explains(write) {
			w.find(now.by, "wrong event: %s changed to %v, but the write at this revision was %s", item, value, describe(write))
		}
	} else if !slices.ContainsFunc(w.writes.unknown, explains) {
		w.find(now.by, "phantom event: %s changed to %v, which no client wrote", item, value)
	}
}

// set records the items at a revision, on which all streams must agree.
func (w *watchChecker) set(revision uint64, now *watchedState) {
	known, is := w.at[revision]
	if !is {
		w.at[revision] = now
		return
	}
	if known != now && !reflect.DeepEqual(known.items, now.items) {
		w.find(now.by, "streams disagree: the items at revision %d are %v, but stream %s on node %s reported %v",
			revision, now.items, known.by.Stream, known.by.Node, known.items)
	}
}

// differences returns the sorted names of the items that differ.
func differences(old, now map[string]any) (changed []string) {
	all := map[string]any{}
	maps.Copy(all, old)
	maps.Copy(all, now)
	for _, item := range sortedKeys(all) {
		if !reflect.DeepEqual(old[item], now[item]) {
			changed = append(changed, item)
		}
	}
	return changed
}

// numberIn returns the number of the write that an item holds, or 0 if the item is missing.
func numberIn(item any) int64 {
	fields, _ := item.(map[string]any)
	for _, value := range fields {
		number, _ := value.(float64)
		return int64(number)
	}
	return 0
}

// writes are the acknowledged writes to the watched items by revision, and the indeterminate ones.
type writes struct {
	made    map[uint64]history.Call
	unknown []history.Call
}

func writesOf(calls []history.Call) writes {
	w := writes{made: map[uint64]history.Call{}}
	for _, call := range calls {
		switch {
		case !call.Function.Writes():
		case call.Kind == history.OK:
			w.made[call.Revision] = call
		case call.Kind == history.Info:
			w.unknown = append(w.unknown, call)
		}
	}
	return w
}

// valueOf returns the number that a write stores, or 0 for a removal.
func valueOf(write history.Call) int64 {
	if write.Function == history.Remove {
		return 0
	}
	return write.Number
}

// cursor is the position of one stream.
type cursor struct {
	watch Watch
	// reported is set once the stream has delivered a result. All changes up to revision are then
	// delivered.
	reported bool
	result   any
	revision uint64
	synced   bool
}

// check checks a stream's events against the recorded states.
func (w *watchChecker) check(watch Watch, events []history.Event) {
	f := cursor{watch: watch}
	for _, event := range events {
		if problem := w.next(&f, event); problem != "" {
			w.find(event, "%s", problem)
		}
	}
}

// next advances f by one event and describes any violation.
func (w *watchChecker) next(f *cursor, event history.Event) string {
	switch {
	case event.Function == history.Opened:
		if f.synced = false; event.AtLeast == 0 {
			*f = cursor{watch: f.watch}
		}
		return ""
	case event.Function == history.Asked:
		if result := resultOf(event); !f.reported || !reflect.DeepEqual(f.result, result) {
			return fmt.Sprintf("wrong final result: a query returns %v, but the stream's last result is %v", result, f.result)
		}
		return ""
	}
	result := resultOf(event)
	problem := cmp.Or(f.checkSynced(event), f.checkOrder(event, result), w.checkResult(f, event, result))
	if event.Result != "" {
		f.reported, f.result = true, result
	}
	f.revision, f.synced = event.Revision, f.synced || event.Synced
	return problem
}

func (f *cursor) checkSynced(event history.Event) string {
	switch {
	case event.Synced && f.synced:
		return "second synced event on one connection, want only one"
	case event.Reset && f.watch.Strict:
		return "a strict watch was reset; want the stream to end with an error"
	case !f.reported && !event.Synced:
		return "the first result is not marked as synced"
	}
	return ""
}

func (f *cursor) checkOrder(event history.Event, result any) string {
	switch {
	case !f.reported:
		return ""
	case event.Revision < f.revision:
		return fmt.Sprintf("events out of order: the revision went back from %d", f.revision)
	case event.Result == "" || event.Reset:
		return ""
	case event.Revision == f.revision:
		return "duplicate event: this revision was already delivered"
	case reflect.DeepEqual(result, f.result):
		return fmt.Sprintf("duplicate event: the result equals the previous one, %v", f.result)
	}
	return ""
}

// checkResult checks a result, and the revisions since the previous one, against the recorded
// states.
func (w *watchChecker) checkResult(f *cursor, event history.Event, result any) string {
	now, known := w.result(f.watch, event.Revision)
	if event.Result != "" && known && !reflect.DeepEqual(now, result) {
		return fmt.Sprintf("wrong result: got %v, want %v", result, now)
	}
	if !f.reported || event.Reset || !f.watch.Every {
		return ""
	}
	last := event.Revision
	if event.Result != "" {
		last--
	}
	for revision := f.revision + 1; revision <= last; revision++ {
		if w.changed(f.watch, revision) {
			return fmt.Sprintf("skipped event: want one for the change at revision %d; the previous event was at %d", revision, f.revision)
		}
	}
	before, had := w.result(f.watch, event.Revision-1)
	if event.Result != "" && had && known && reflect.DeepEqual(before, now) {
		return "spurious event: the result did not change at this revision"
	}
	return ""
}

// result returns the expected result of a watch at a revision, if the state there is known.
func (w *watchChecker) result(watch Watch, revision uint64) (any, bool) {
	at, known := w.at[revision]
	if !known {
		return nil, false
	}
	return watch.Result(at.items), true
}

// changed reports whether a revision is known to have changed a result.
func (w *watchChecker) changed(watch Watch, revision uint64) bool {
	old, now := w.at[revision-1], w.at[revision]
	return old != now && old != nil && now != nil && !reflect.DeepEqual(watch.Result(old.items), watch.Result(now.items))
}

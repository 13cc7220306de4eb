package general

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// result is that of a query.
type result struct {
	value  any
	exists bool
}

// watcherModel checks the events of one watcher, over all its connections.
type watcherModel struct {
	*timeline
	// horizon is the last revision whose state the model knows.
	horizon uint64
	// results caches the query's result by the number of changes.
	results map[int]result

	options Options
	// seen is the revision of the last event, and delivered that of the last one other than a
	// progress mark. Both start at options.Since.
	seen, delivered uint64
	first, synced   bool
	beyond          bool
}

func (w *watcherModel) resultAfter(n int) result {
	r, ok := w.results[n]
	if !ok {
		r.value, r.exists = w.after(n).Eval(w.options.Query)
		w.results[n] = r
	}
	return r
}

func (w *watcherModel) resultAt(revision uint64) result { return w.resultAfter(w.index(revision)) }

// changed reports whether the nth change, from 0, changed the result.
func (w *watcherModel) changed(n int) bool {
	return !oracle.Equal(w.resultAfter(n), w.resultAfter(n+1))
}

func (w *watcherModel) check(entry Watch) error {
	if entry.Open != nil {
		w.options, w.seen, w.delivered = *entry.Open, entry.Open.Since, entry.Open.Since
		w.first, w.synced, w.beyond = true, false, w.seen > w.horizon
		return nil
	}
	if entry.Stalled {
		if w.synced && !w.beyond && w.indeterminate == 0 && !oracle.Equal(w.resultAt(w.seen), w.resultAt(w.known)) {
			return fmt.Errorf("a watch stayed at revision %d for %v without faults, but its result has changed", w.seen, stallTimeout)
		}
		return nil
	}
	var e event
	if err := json.Unmarshal(entry.Data, &e); err != nil {
		return fmt.Errorf("unreadable watch event: %w", err)
	}
	e.Name = entry.Name
	if entry.Retained && (e.Reset || e.Code == "slow") {
		return fmt.Errorf("a watch reported a gap after revision %d, although a member retains the changes", w.seen)
	}
	if e.Name == client.ErrorEvent {
		if (Reply{Body: oracle.Value{V: map[string]any{"code": e.Code}}}).unserved() || e.Code == "slow" && w.options.Delivery == "end-when-slow" {
			return nil
		}
		return fmt.Errorf("a watch failed with %q", e.Code)
	}
	if w.beyond = w.beyond || e.Revision > w.horizon; w.beyond {
		return nil
	}
	if err := cmp.Or(w.checkFlags(e), w.checkSequence(e), w.checkContent(e), w.checkReasons(e), w.checkExpelled(e)); err != nil {
		return err
	}
	w.seen, w.first, w.synced = e.Revision, false, w.synced || e.Synced
	if e.Name != client.ProgressEvent {
		w.delivered = e.Revision
	}
	return nil
}

// fresh reports whether an event starts from nothing that the watcher has.
func (w *watcherModel) fresh(e event) bool { return e.Reset || w.first && w.options.Since == 0 }

func (w *watcherModel) every() bool { return w.options.Delivery != "" }

func (w *watcherModel) checkFlags(e event) error {
	replaying := w.every() && w.options.Since > 0 && !e.Reset && e.Name == ""
	switch {
	case e.Synced && w.synced:
		return errors.New("a second event is synced")
	case !e.Synced && !w.synced && !replaying:
		return errors.New("the event must be synced")
	case e.Reset && (w.options.Delivery == "end-when-slow" || w.first && w.options.Since == 0 || !w.first && !w.every()):
		return errors.New("a watch of this kind cannot be reset here")
	case e.Name != "" && w.fresh(e):
		return errors.New("the event must have a result")
	case e.Revision < w.seen:
		return fmt.Errorf("a watch goes back from revision %d to %d", w.seen, e.Revision)
	}
	return nil
}

// checkSequence checks that the event neither skips nor invents a change.
func (w *watcherModel) checkSequence(e event) error {
	if w.fresh(e) {
		return nil
	}
	same, reports := oracle.Equal(w.resultAt(w.seen), w.resultAt(e.Revision)), e.Name == "" && !e.Synced
	switch {
	case e.Name != "" && !same:
		return fmt.Errorf("a watch reports no change from revision %d to %d, but the result has changed", w.seen, e.Revision)
	case reports && same:
		return fmt.Errorf("a watch reports a change from revision %d to %d, but the result is the same", w.seen, e.Revision)
	}
	for n := w.index(w.seen); w.every() && n < w.index(e.Revision); n++ {
		if revision := w.changes[n].revision; w.changed(n) && !(reports && revision == e.Revision) {
			return fmt.Errorf("a watch of every change goes from revision %d to %d, and skips %d", w.seen, e.Revision, revision)
		}
	}
	return nil
}

func (w *watcherModel) checkContent(e event) error {
	if e.Name != "" {
		return nil
	}
	want, content := w.resultAt(e.Revision), w.options.Content
	place := fmt.Sprintf("at revision %d, result", e.Revision)
	wantsResult := content != "only-revisions" && (content != "only-changes" || w.fresh(e))
	switch {
	case e.Exists != want.exists:
		return fmt.Errorf("%s exists: %v, want %v", place, e.Exists, want.exists)
	case e.Patch != nil && (content != "delta" || w.fresh(e)), e.Patch == nil && wantsResult != (e.Result != nil):
		return errors.New("the event does not have the content that the watch asked for")
	case e.Patch != nil:
		before, _ := w.at(w.seen).Eval(w.options.Query) // not the cached one, which patch would modify
		got, err := patch(before, e.Patch)
		return cmp.Or(err, difference("patched "+place, got, want.value))
	case wantsResult:
		got, err := oracle.Parse(e.Result)
		if err = cmp.Or(err, difference(place, got, want.value)); err != nil {
			return err
		}
	}
	if content != "changes" && content != "only-changes" || w.fresh(e) {
		return nil
	}
	return w.checkChanges(e)
}

func (w *watcherModel) checkChanges(e event) error {
	got, err := deltaForms(e.Changes)
	if err != nil {
		return err
	}
	q, before, after := w.options.Query, w.resultAt(w.seen), w.resultAt(e.Revision)
	want := oracle.Deltas(q, w.at(w.seen), w.at(e.Revision))
	if w.unstructured() {
		// The library may report such a result as one part. Otherwise the parts depend on
		// when the query last met a link.
		if len(e.Changes) == 0 && !e.Synced {
			return errors.New("the event has no changes")
		}
		if len(got) != 1 || e.Changes[0].Path != q.Path.String() {
			return nil
		}
		want = []oracle.Delta{{Path: q.Path, Old: before.optional(), New: after.optional()}}
	}
	return difference(fmt.Sprintf("from revision %d to %d, changes", w.seen, e.Revision), got, mapped(want, func(d oracle.Delta) any {
		return deltaForm(d.Path.String(), d.Old, d.New)
	}))
}

func (r result) optional() *oracle.Value {
	if !r.exists {
		return nil
	}
	return &oracle.Value{V: r.value}
}

// unstructured reports whether the query may go through links, read the root, or
// nest open patterns.
func (w *watcherModel) unstructured() bool {
	if w.options.Query.Shape == nil {
		return false
	}
	shape, _ := json.Marshal(w.options.Query.Shape) // it was read from JSON
	return w.links() || strings.Contains(string(shape), `"#"`) || openPatterns(w.options.Query.Shape) > 1
}

// links reports whether any state of the episode has a link.
func (t *timeline) links() bool {
	if t.linked == nil {
		t.linked = new(slices.ContainsFunc(t.changes, func(c change) bool { return c.State.Get(t.root).HasLink() }))
	}
	return *t.linked
}

// openPatterns returns how deeply patterns with ** are nested.
func openPatterns(s *oracle.Shape) int {
	if s == nil {
		return 0
	}
	depth := openPatterns(s.Each)
	for _, field := range s.Fields {
		depth = max(depth, openPatterns(field))
	}
	if s.Select != nil && slices.Contains(s.Select.Match, "**") {
		depth++
	}
	return depth
}

func deltaForm(path string, before, after *oracle.Value) any {
	form := map[string]any{"path": path}
	if before != nil {
		form["old"] = before.V
	}
	if after != nil {
		form["new"] = after.V
	}
	return form
}

// deltaForms returns the changes of an event without the parts that only moved.
func deltaForms(changes []history.Change) ([]any, error) {
	forms := []any{}
	for _, c := range changes {
		var sides [2]*oracle.Value
		for i, text := range []json.RawMessage{c.Old, c.New} {
			if text == nil {
				continue
			}
			v, err := oracle.Parse(text)
			if err != nil {
				return nil, err
			}
			sides[i] = &oracle.Value{V: v}
		}
		if !oracle.Equal(sides[0], sides[1]) {
			forms = append(forms, deltaForm(c.Path, sides[0], sides[1]))
		}
	}
	return forms, nil
}

// checkReasons wants exactly the reasons of the change from a watch of every change.
// Other watches cannot know those behind an installed snapshot.
func (w *watcherModel) checkReasons(e event) error {
	var possible []string
	exact := w.fresh(e) || e.Synced || e.Name != "" || w.every()
	if last := w.index(e.Revision); !w.fresh(e) && !e.Synced && e.Name == "" && last > 0 {
		from := min(w.index(w.delivered), last)
		if w.every() {
			from = last - 1
		}
		for _, c := range w.changes[from:last] {
			possible = append(possible, c.Reasons...)
		}
	}
	foreign := slices.ContainsFunc(e.Reasons, func(reason string) bool { return !slices.Contains(possible, reason) })
	if foreign && !w.sharesRevisions() || exact && slices.ContainsFunc(possible, func(reason string) bool { return !slices.Contains(e.Reasons, reason) }) {
		return fmt.Errorf("at revision %d the reasons are %v, want %v", e.Revision, e.Reasons, possible)
	}
	return nil
}

// sharesRevisions reports whether the watch may see the reasons of other workloads:
// one tick ends the leases of all of them, and an anchor reads the root.
func (w *watcherModel) sharesRevisions() bool {
	return w.unstructured() && !w.every() || slices.ContainsFunc(w.changes, func(c change) bool { return slices.Contains(c.Reasons, "lease") })
}

func (w *watcherModel) checkExpelled(e event) error {
	reported := map[client.Expelled]bool{}
	for _, gone := range e.Expelled {
		if reported[gone] {
			return fmt.Errorf("%v is reported twice", gone)
		}
		reported[gone] = true
	}
	for _, c := range w.changes[min(w.index(w.seen), w.index(e.Revision)):w.index(e.Revision)] {
		for _, gone := range c.Expelled {
			if path := w.options.Query.Path; !gone.Path.Within(path) && !path.Within(gone.Path) {
				continue
			}
			want := client.Expelled{Path: gone.Path.String(), Revision: c.revision, Reason: gone.Reason}
			if !reported[want] && !gone.Optional && w.every() && c.revision == e.Revision && e.Name == "" && !e.Synced && !e.Reset && w.showed(gone.Path, c.revision) {
				return fmt.Errorf("the event does not report that %v was deleted automatically", want)
			}
			delete(reported, want)
		}
	}
	for _, gone := range e.Expelled {
		if reported[gone] {
			return fmt.Errorf("the event reports that %v was deleted automatically, which has not happened since revision %d", gone, w.seen)
		}
	}
	return nil
}

// showed reports whether the item at path was certainly part of the result before its deletion at revision. Inside a
// child of a map, other writes of the same change can cancel the effect of a deletion on a filter.
func (w *watcherModel) showed(path oracle.Path, revision uint64) bool {
	q, before := w.options.Query, w.at(revision-1)
	if before.Get(path) == nil || q.Shape != nil && len(path) > len(q.Path)+1 {
		return false
	}
	var without result
	without.value, without.exists = before.Items().Expire(path, revision, false).State.Eval(q)
	was := w.resultAt(revision - 1)
	return was.exists != without.exists || !oracle.Equal(was.value, without.value)
}

// patchStep is one operation of a JSON Patch (RFC 6902).
type patchStep struct {
	Op    string       `json:"op"`
	Path  string       `json:"path"`
	Value oracle.Value `json:"value"`
}

var unescapePointer = strings.NewReplacer("~1", "/", "~0", "~")

// patch applies a JSON Patch to v, which it may modify.
func patch(v any, steps []patchStep) (any, error) {
	for _, step := range steps {
		var ok bool
		if v, ok = step.apply(v, strings.Split(step.Path, "/")[1:]); !ok {
			return nil, fmt.Errorf("the patch operation %s %q does not apply", step.Op, step.Path)
		}
	}
	return v, nil
}

func (p patchStep) apply(v any, tokens []string) (_ any, ok bool) {
	if len(tokens) == 0 {
		return p.Value.V, p.Op == "replace"
	}
	key, adds, removes := unescapePointer.Replace(tokens[0]), len(tokens) == 1 && p.Op == "add", len(tokens) == 1 && p.Op == "remove"
	switch v := v.(type) {
	case map[string]any:
		_, ok = v[key]
		switch {
		case adds:
			v[key], ok = p.Value.V, true
		case removes:
			delete(v, key)
		case ok:
			v[key], ok = p.apply(v[key], tokens[1:])
		}
		return v, ok
	case []any:
		i, err := strconv.Atoi(key)
		if key == "-" {
			i, err = len(v), nil
		}
		switch {
		case err != nil || i < 0 || i > len(v) || i == len(v) && !adds:
			return v, false
		case adds:
			return slices.Insert(v, i, p.Value.V), true
		case removes:
			return slices.Delete(v, i, i+1), true
		}
		v[i], ok = p.apply(v[i], tokens[1:])
		return v, ok
	}
	return v, false
}

package watches

import (
	"cmp"
	"fmt"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// outcome is a query's result at one revision, evaluated from scratch.
type outcome struct {
	value  tree.Value
	exists bool
	// since is the revision that last changed the result.
	since   uint64
	reasons fsm.Reasons
}

func (o outcome) equal(value tree.Value, exists bool) bool {
	return o.exists == exists && (!exists || o.value.Equal(value))
}

// outcomes returns a query's result at each revision.
func outcomes(query tree.Query, moments []moment) (all []outcome) {
	for revision, moment := range moments {
		value, exists := query.Eval(moment.tree)
		if revision > 0 && all[revision-1].equal(value, exists) {
			all = append(all, all[revision-1])
		} else {
			all = append(all, outcome{value, exists, uint64(revision), moment.Reasons})
		}
	}
	return all
}

// Check compares the streams' events with a replay of the log.
func (w *Workload) Check() (findings []string, done int) {
	moments, err := w.entries.replay()
	if err != nil {
		return []string{fmt.Sprintf("cannot replay the Raft log: %v", err)}, 0
	}
	return w.checkStreams(moments)
}

func (w *Workload) checkStreams(moments []moment) (findings []string, done int) {
	for _, end := range w.ends {
		if moments[end.state.Revision()].tree.Digest() != end.state.Digest() {
			findings = append(findings, fmt.Sprintf("the tree of %s at revision %d differs from a replay of the log", end.of, end.state.Revision()))
		}
	}
	for query, text := range streamQueries {
		all := outcomes(text, moments)
		for _, s := range w.streams {
			if s.query != query {
				continue
			}
			for _, problem := range s.check(all, moments) {
				findings = append(findings, fmt.Sprintf("a watch of %s: %s", text, problem))
			}
			done += len(s.received)
		}
	}
	return findings, done
}

// check checks a stream against all, the query's result at each revision.
func (s *stream) check(all []outcome, moments []moment) (problems []string) {
	var last received
	synced := false
	for _, e := range s.received {
		synced = synced && !e.begins
		problem := s.checkEvent(all, last, e)
		if problem == "" {
			problem = cmp.Or(e.checkSynced(synced), s.checkExpelled(moments, last, e))
		}
		if problem != "" {
			problems = append(problems, fmt.Sprintf("%v after %v: %s", e, last, problem))
		}
		synced = synced || e.Synced
		last = e
	}
	return problems
}

// checkEvent checks an event that follows last.
func (s *stream) checkEvent(all []outcome, last, e received) string {
	if e.Revision >= uint64(len(all)) {
		return "there is no such revision"
	}
	now := all[e.Revision]
	switch {
	case !now.equal(e.Value, e.Exists):
		return fmt.Sprintf("wrong result: want %v (exists: %v)", now.value, now.exists)
	case e.fresh:
		return ""
	case e.Revision < last.Revision:
		return "events out of order: the revision went back"
	case e.Reset:
		return s.checkReset(last, e)
	case now.equal(last.Value, last.Exists):
		return s.checkMark(all, last, e)
	case len(e.Changes()) == 0:
		return "the event lists no changes"
	case s.delivery == latest:
		return ""
	}
	return checkStep(all, last, e)
}

func (s *stream) checkReset(last, e received) string {
	if s.delivery == strict || e.Revision == last.Revision {
		return "unexpected reset"
	}
	return ""
}

// checkMark checks an event that has the same result as its predecessor.
func (s *stream) checkMark(all []outcome, last, e received) string {
	switch {
	case !e.Synced && !e.Progress:
		return "duplicate event: the result did not change"
	case s.delivery != latest && all[e.Revision].since > last.Revision:
		return fmt.Sprintf("skipped events: the result changed and changed back by revision %d", all[e.Revision].since)
	}
	return ""
}

// checkStep checks an event that must report the next change.
func checkStep(all []outcome, last, e received) string {
	next := last.Revision + 1
	for next < e.Revision && all[next].since != next {
		next++
	}
	switch now := all[e.Revision]; {
	case next < e.Revision:
		return fmt.Sprintf("skipped event: want one for the change at revision %d", next)
	case now.since != e.Revision:
		return "spurious event: this revision did not change the result"
	case now.reasons != e.Reasons:
		return fmt.Sprintf("wrong reasons: want %v", now.reasons)
	}
	return ""
}

// checkExpelled checks the items that an event reports as deleted automatically. A stream of every
// change must report those that were part of its result, unless its query reads only a part of its path.
func (s *stream) checkExpelled(moments []moment, last, e received) string {
	if e.fresh || e.Reset {
		return ""
	}
	path := streamQueries[s.query].Path()
	var all []string
	var required []fsm.Expelled
	for revision := last.Revision + 1; revision <= e.Revision; revision++ {
		for _, gone := range moments[revision].Effects().Expelled {
			if !gone.Path.HasPrefix(path) {
				continue
			}
			all = append(all, fmt.Sprint(gone))
			if s.delivery != latest && s.query < readsAll && shows(streamQueries[s.query], moments[revision-1].tree, gone.Path) {
				required = append(required, gone)
			}
		}
	}
	for _, gone := range e.Expelled {
		if !slices.Contains(all, fmt.Sprint(gone)) {
			return fmt.Sprintf("%v was not deleted automatically since the previous event", gone)
		}
	}
	for _, want := range required {
		if !slices.ContainsFunc(e.Expelled, func(gone fsm.Expelled) bool { return fmt.Sprint(gone) == fmt.Sprint(want) }) {
			return fmt.Sprintf("want the automatic deletions %v, got %v", required, e.Expelled)
		}
	}
	if len(e.Expelled) > len(all) {
		return fmt.Sprintf("want at most the automatic deletions %v, got %v", all, e.Expelled)
	}
	return ""
}

// shows reports whether the result of query for t would differ without the item at path.
func shows(query tree.Query, t *tree.Tree, path tree.Path) bool {
	edit := t.Edit()
	if edit.Remove(path) != nil {
		return false
	}
	value, exists := query.Eval(t)
	return !outcome{value: value, exists: exists}.equal(query.Eval(edit.Tree()))
}

// checkSynced checks an event's Synced flag. before is set if the connection was already synced.
func (e received) checkSynced(before bool) string {
	switch {
	case e.fresh && !e.Synced:
		return "the first event of a new watch is not synced"
	case e.Synced && before:
		return "second synced event on one connection"
	case e.Synced && e.Revision < e.floor:
		return fmt.Sprintf("stale synced event: the node was at revision %d before the watch began", e.floor)
	}
	return ""
}

// String returns the event as text, such as "on a, 12: {...} synced".
func (e received) String() string {
	text := fmt.Sprintf("on %s, %d: %v %v", e.on, e.Revision, e.Value, e.Reasons)
	if e.Synced {
		text += " synced"
	}
	if e.Reset {
		text += " reset"
	}
	if e.Progress {
		text += " progress"
	}
	return text
}

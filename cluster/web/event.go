package web

import (
	"context"
	"io"
	"math"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// frameOf returns an event with the given SSE fields and small data, which takes one
// line.
func frameOf(fields string, data any) content {
	return func(j *jsonWriter) { j.text(fields).text("data: ").small(data).text("\n\n") }
}

func eventField(name string) string { return "event: " + name + "\n" }

// markFrame returns an event without a result, whose data is an api.Mark.
func markFrame(name string, revision uint64, synced bool, expired []api.Expiry) content {
	return func(j *jsonWriter) {
		beginData(j.text("event: ").text(name).text("\n"), revision)
		if synced {
			j.text(`,"synced":true`)
		}
		writeExpired(j, expired)
		j.text("}\n\n")
	}
}

func progressFrame(e cluster.Event) content {
	return markFrame(api.EventProgress, e.Revision, false, expiriesOf(e))
}

// beginData writes the SSE id field, which holds the revision that a client can resume from, and the
// beginning of the data field.
func beginData(j *jsonWriter, revision uint64) {
	j.text("id: ").number(revision).text("\ndata: {\"revision\":").number(revision)
}

// writeExpired writes the field "expelled", unless the list is empty.
func writeExpired(j *jsonWriter, expired []api.Expiry) {
	if len(expired) > 0 {
		writeList(j.text(`,"expelled":`), expired, func(gone api.Expiry) { j.small(gone) })
	}
}

type eventEncoder struct {
	// resumed reports that the client already has the result at the revision it resumes from.
	resumed bool
	// These options come from the request's parameters.
	deltas, changes, onlyChanges, onlyRevisions, onlyChildren bool
	sentResult                                                bool
	// path is that of the query.
	path tree.Path
	// view is nil unless the stream is a feed's.
	view *feedView
	// existed and value are Exists and Value of the previous event.
	existed bool
	value   tree.Value
	// held is the memory that the last frame holds, in bytes.
	held int64
}

// compares reports whether frame compares the result of e with the previous one.
func (t *eventEncoder) compares(e cluster.Event) bool {
	return !e.Progress && (t.deltas || t.changes || t.onlyChanges || t.onlyChildren || t.resumed && e.Synced)
}

// assume records that the client has the result of e, although no frame has had it.
func (t *eventEncoder) assume(e cluster.Event) {
	t.existed, t.value, t.sentResult = e.Exists, e.Value, true
}

func (t *eventEncoder) frame(e cluster.Event) content {
	existed, before := t.existed, t.value
	t.existed, t.value, t.held = e.Exists, e.Value, 0
	switch {
	case e.Progress:
		return progressFrame(e)
	case t.resumed && isOnlySynced(e):
		return markFrame(api.EventSynced, e.Revision, true, expiriesOf(e))
	case t.onlyChildren:
		children, held := t.view.children(e, before, t.path)
		t.held = held
		return eventFrame(e, children, nil)
	}
	var result content
	var steps []step
	switch {
	case t.onlyRevisions:
	case t.onlyChanges && !e.Reset && (t.resumed || t.sentResult): // the client has a result to apply the changes to
	case t.deltas && !e.Reset && existed && e.Exists:
		steps = t.view.steps(e, before)
		t.sentResult, result = true, shorter(steps, resultOf(e))
	default:
		t.sentResult, result = true, resultField(resultOf(e))
	}
	var changes []tree.Delta
	if t.changes || t.onlyChanges {
		changes = t.view.changes(e, before)
	}
	t.held = changesMemory(changes, steps)
	return eventFrame(e, result, changes)
}

// eventFrame returns the frame of an event that reports a change. The argument result
// writes the field "result", "patch" or "children", and is nil for none.
func eventFrame(e cluster.Event, result content, changes []tree.Delta) content {
	return func(j *jsonWriter) {
		beginData(j, e.Revision)
		if result != nil {
			result(j)
		}
		j.text(`,"exists":`).boolean(e.Exists)
		if e.Synced {
			j.text(`,"synced":true`)
		}
		if e.Reset {
			j.text(`,"reset":true`)
		}
		if e.RolledBack {
			j.text(`,"rolled_back":true`)
		}
		if reasons := e.Reasons.List(); len(reasons) > 0 {
			j.text(`,"reasons":`)
			writeList(j, reasons, func(reason string) { j.quoted(reason) })
		}
		writeExpired(j, expiriesOf(e))
		if len(changes) > 0 {
			writeList(j.text(`,"changes":`), changes, func(d tree.Delta) { writeChange(j, d) })
		}
		j.text("}\n\n")
	}
}

// writeChange writes a part of the result that differs from the previous event. A part
// that was or is missing has no "old" or "new" field, which differs from a null.
func writeChange(j *jsonWriter, d tree.Delta) {
	j.text(`{"path":`).quoted(d.Path.String())
	if d.Was {
		j.text(`,"old":`).value(d.Old)
	}
	if d.Is {
		j.text(`,"new":`).value(d.New)
	}
	j.text("}")
}

// isOnlySynced reports whether e only signals that a resumed watch has caught up.
func isOnlySynced(e cluster.Event) bool {
	current, previous := e.Results()
	// Equal stops at the first difference, whereas Changes builds them all.
	return e.Synced && !e.Reset && (previous == nil || current.Equal(previous) && len(e.Changes()) == 0)
}

func expiriesOf(e cluster.Event) []api.Expiry {
	var list []api.Expiry
	for _, gone := range e.Expelled {
		list = append(list, api.Expiry{Path: gone.Path.String(), Revision: gone.Revision, Reason: gone.Reason.String()})
	}
	return list
}

// resultOf returns the result of an event without building its value. An event from a
// Node other than a *cluster.Node has only a value.
func resultOf(e cluster.Event) io.WriterTo {
	if now, _ := e.Results(); now != nil && e.Value.Kind() == tree.Null {
		return now
	}
	return e.Value
}

// stepsTo returns the JSON Patch from the previous event, whose Value was before, to e.
func stepsTo(e cluster.Event, before tree.Value) []step {
	now, previous := e.Results()
	if previous == nil || e.Value.Kind() != tree.Null {
		return patch(before, e.Value)
	}
	return splicePatch(now.Splices(previous))
}

// shorter returns the "patch" field if its value is shorter than the result, and
// otherwise the "result" field.
func shorter(steps []step, result io.WriterTo) content {
	list := content(func(j *jsonWriter) { writeSteps(j, steps) })
	if !isShorter(list, result) {
		return resultField(result)
	}
	return func(j *jsonWriter) { list(j.text(`,"patch":`)) }
}

// isShorter reports whether patch is shorter than result, of which it encodes no more than that length.
func isShorter(patch content, result io.WriterTo) bool {
	size := measure{ctx: context.Background(), limit: math.MaxInt}
	// A value that has no JSON form fails in the result too, where it is reported.
	return patch.writeTo(&size) == nil && !fits(result, size.length)
}

func resultField(result io.WriterTo) content {
	return func(j *jsonWriter) { j.text(`,"result":`).value(result) }
}

func writeSteps(j *jsonWriter, steps []step) {
	writeList(j, steps, func(s step) { writeStep(j, s) })
}

func writeStep(j *jsonWriter, s step) {
	j.text(`{"op":"`).text(s.Op).text(`","path":`).quoted(s.Path)
	if s.Value != nil {
		j.text(`,"value":`).value(s.Value)
	}
	j.text("}")
}

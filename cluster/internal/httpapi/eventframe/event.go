package eventframe

import (
	"io"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Of returns an event with the given SSE fields and small data, which takes one
// line.
func Of(fields string, data any) jsonwrite.Content {
	return func(j *jsonwrite.Writer) { j.Text(fields).Text("data: ").Small(data).Text("\n\n") }
}

// Field returns the line that names an event.
func Field(name string) string { return "event: " + name + "\n" }

// Mark returns an event without a result, whose data is an api.Mark.
func Mark(name string, revision uint64, synced bool, expired []api.Expiry) jsonwrite.Content {
	return func(j *jsonwrite.Writer) {
		beginData(j.Text("event: ").Text(name).Text("\n"), revision)
		if synced {
			j.Text(`,"synced":true`)
		}
		writeExpired(j, expired)
		j.Text("}\n\n")
	}
}

func progressFrame(e cluster.Event) jsonwrite.Content {
	return Mark(api.EventProgress, e.Revision, false, expiriesOf(e))
}

// beginData writes the SSE id field, which holds the revision that a client can resume from, and the
// beginning of the data field.
func beginData(j *jsonwrite.Writer, revision uint64) {
	j.Text("id: ").Number(revision).Text("\ndata: {\"revision\":").Number(revision)
}

// writeExpired writes the field "expelled", unless the list is empty.
func writeExpired(j *jsonwrite.Writer, expired []api.Expiry) {
	if len(expired) > 0 {
		jsonwrite.List(j.Text(`,"expelled":`), expired, func(gone api.Expiry) { j.Small(gone) })
	}
}

// Encoder encodes the events of one query for one stream. It keeps the previous result, from which it computes differences.
type Encoder struct {
	// Resumed reports that the client already has the result at the revision it resumes from.
	Resumed bool
	// These options come from the request's parameters.
	Deltas, Changes, OnlyChanges, OnlyRevisions, OnlyChildren bool
	sentResult                                                bool
	// Path is that of the query.
	Path tree.Path
	// View is nil unless the stream is a feed's.
	View *View
	// existed and Value are Exists and Value of the previous event.
	existed bool
	Value   tree.Value
	// Held is the memory that the last frame holds, in bytes.
	Held int64
}

// Compares reports whether Frame compares the result of e with the previous one.
func (t *Encoder) Compares(e cluster.Event) bool {
	return !e.Progress && (t.Deltas || t.Changes || t.OnlyChanges || t.OnlyChildren || t.Resumed && e.Synced)
}

// Assume records that the client has the result of e, although no frame has had it.
func (t *Encoder) Assume(e cluster.Event) {
	t.existed, t.Value, t.sentResult = e.Exists, e.Value, true
}

// Frame returns the frame of e.
func (t *Encoder) Frame(e cluster.Event) jsonwrite.Content {
	existed, before := t.existed, t.Value
	t.existed, t.Value, t.Held = e.Exists, e.Value, 0
	switch {
	case e.Progress:
		return progressFrame(e)
	case t.Resumed && isOnlySynced(e):
		return Mark(api.EventSynced, e.Revision, true, expiriesOf(e))
	case t.OnlyChildren:
		children, held := t.children(e, before)
		t.Held = held
		return Event(e, children, nil)
	}
	var result jsonwrite.Content
	var steps []step
	switch {
	case t.OnlyRevisions:
	case t.OnlyChanges && !e.Reset && (t.Resumed || t.sentResult): // the client has a result to apply the changes to
	case t.Deltas && !e.Reset && existed && e.Exists:
		steps = t.steps(e, before)
		t.sentResult, result = true, shorter(steps, ResultOf(e))
	default:
		t.sentResult, result = true, resultField(ResultOf(e))
	}
	var changes []tree.Delta
	if t.Changes || t.OnlyChanges {
		changes = t.changes(e, before)
	}
	t.Held = changesMemory(changes, steps)
	return Event(e, result, changes)
}

// children returns the field "children" of e, and the memory that it holds. before is the Value of the previous event.
func (t *Encoder) children(e cluster.Event, before tree.Value) (_ jsonwrite.Content, held int64) {
	if t.View != nil {
		return t.View.children(e, before, t.Path)
	}
	children := childChangesOf(e, t.Path)
	return children.write, children.memory()
}

// steps returns the patch from the previous event, whose Value is before, to e.
func (t *Encoder) steps(e cluster.Event, before tree.Value) []step {
	if t.View != nil {
		return t.View.steps(e, before)
	}
	return stepsTo(e, before)
}

// changes returns the field "changes" of e. before is the Value of the previous event.
func (t *Encoder) changes(e cluster.Event, before tree.Value) []tree.Delta {
	if t.View != nil {
		return t.View.changes(e, before)
	}
	return e.Changes()
}

// Event returns the frame of an event that reports a change. The argument result
// writes the field "result", "patch" or "children", and is nil for none.
func Event(e cluster.Event, result jsonwrite.Content, changes []tree.Delta) jsonwrite.Content {
	return func(j *jsonwrite.Writer) {
		beginData(j, e.Revision)
		if result != nil {
			result(j)
		}
		j.Text(`,"exists":`).Boolean(e.Exists)
		if e.Synced {
			j.Text(`,"synced":true`)
		}
		if e.Reset {
			j.Text(`,"reset":true`)
		}
		if e.RolledBack {
			j.Text(`,"rolled_back":true`)
		}
		if reasons := e.Reasons.List(); len(reasons) > 0 {
			j.Text(`,"reasons":`)
			jsonwrite.List(j, reasons, func(reason string) { j.Quoted(reason) })
		}
		writeExpired(j, expiriesOf(e))
		if len(changes) > 0 {
			jsonwrite.List(j.Text(`,"changes":`), changes, func(d tree.Delta) { writeChange(j, d) })
		}
		j.Text("}\n\n")
	}
}

// writeChange writes a part of the result that differs from the previous event. A part
// that was or is missing has no "old" or "new" field, which differs from a null.
func writeChange(j *jsonwrite.Writer, d tree.Delta) {
	j.Text(`{"path":`).Quoted(d.Path.String())
	if d.Was {
		j.Text(`,"old":`).Value(d.Old)
	}
	if d.Is {
		j.Text(`,"new":`).Value(d.New)
	}
	j.Text("}")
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

// ResultOf returns the result of an event without building its value. An event from a
// Node other than a *cluster.Node has only a value.
func ResultOf(e cluster.Event) io.WriterTo {
	if now, _ := e.Results(); now != nil && e.Value.Kind() == tree.Null {
		return now
	}
	return e.Value
}

// stepsTo returns the JSON Patch from the previous event, whose Value was before, to e.
func stepsTo(e cluster.Event, before tree.Value) []step {
	now, previous := e.Results()
	if previous == nil || e.Value.Kind() != tree.Null {
		return Patch(before, e.Value)
	}
	return splicePatch(now.Splices(previous))
}

// shorter returns the "patch" field if its value is shorter than the result, and
// otherwise the "result" field.
func shorter(steps []step, result io.WriterTo) jsonwrite.Content {
	list := jsonwrite.Content(func(j *jsonwrite.Writer) { WriteSteps(j, steps) })
	if !isShorter(list, result) {
		return resultField(result)
	}
	return func(j *jsonwrite.Writer) { list(j.Text(`,"patch":`)) }
}

// isShorter reports whether patch is shorter than result, of which it encodes no more than that length.
func isShorter(patch jsonwrite.Content, result io.WriterTo) bool {
	length, err := patch.Length()
	// A value that has no JSON form fails in the result too, where it is reported.
	return err == nil && !jsonwrite.Fits(result, length)
}

func resultField(result io.WriterTo) jsonwrite.Content {
	return func(j *jsonwrite.Writer) { j.Text(`,"result":`).Value(result) }
}

// WriteSteps writes the steps as a JSON Patch.
func WriteSteps(j *jsonwrite.Writer, steps []step) {
	jsonwrite.List(j, steps, func(s step) { writeStep(j, s) })
}

func writeStep(j *jsonwrite.Writer, s step) {
	j.Text(`{"op":"`).Text(s.Op).Text(`","path":`).Quoted(s.Path)
	if s.Value != nil {
		j.Text(`,"value":`).Value(s.Value)
	}
	j.Text("}")
}

// changeMemory bounds the heap size of a tree.Delta or a step in a growing slice, and BuiltMemory that of one item of its values.
const changeMemory, BuiltMemory = 192, 64

// changesMemory returns the size of the differences that the frame of an event holds.
func changesMemory(changes []tree.Delta, steps []step) (bytes int64) {
	for _, d := range changes {
		bytes += changeMemory + 16*int64(len(d.Path)) + BuiltMemory*int64(d.Old.Size().Items+d.New.Size().Items-2)
	}
	for _, s := range steps {
		bytes += changeMemory + int64(len(s.Path))
		if s.Value != nil {
			bytes += BuiltMemory * int64(s.Value.Size().Items)
		}
	}
	return bytes
}

// IsLarge reports whether the result of an event, or the previous one, is larger than a buffer.
func IsLarge(e cluster.Event) bool {
	now, previous := e.Results()
	if now == nil { // see ResultOf
		return !jsonwrite.Fits(e.Value, jsonwrite.BufferBytes)
	}
	large := func(r *tree.Result) bool {
		structure, value := tree.Internals.MemoryOfResult(r)
		return structure+value > jsonwrite.BufferBytes
	}
	return large(now) || previous != nil && large(previous)
}

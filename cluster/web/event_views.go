package web

import (
	"io"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// viewsEncoder encodes the events of FeedConfig.Views, whose result is an object with one member for each view.
type viewsEncoder struct {
	deltas bool
	views  []namedView
}

// namedView is one view, and what its client has.
type namedView struct {
	*feedView
	// pointer is name as a JSON Pointer.
	name, pointer string
	// existed and value are Exists and Value of the view's last event that was sent.
	existed bool
	value   tree.Value
}

func newViewsEncoder(s *selection, deltas bool) *viewsEncoder {
	t := &viewsEncoder{deltas: deltas, views: make([]namedView, len(s.names))}
	for i, name := range s.names {
		t.views[i] = namedView{feedView: newFeedView(s.queries[i], nil), name: name, pointer: string(memberPointer(nil, name))}
	}
	return t
}

// needsValues reports for each view whether it needs Event.Value.
func (t *viewsEncoder) needsValues() []bool {
	values := make([]bool, len(t.views))
	for i, v := range t.views {
		values[i] = v.needsValues()
	}
	return values
}

// show applies feedView.show to events in place, and sets Progress in each that shows no change. It reports
// whether the caller must get an event.
func (t *viewsEncoder) show(head cluster.Event, events []cluster.Event) (visible bool) {
	for i, e := range events {
		if e.Progress && t.deltas {
			continue
		}
		shown, changed := t.views[i].show(e, t.views[i].value)
		shown.Progress = e.Progress || !changed
		events[i], visible = shown, visible || !shown.Progress
	}
	return visible || head.Reset || head.Progress
}

// comparesLarge reports whether frame compares large results.
func (t *viewsEncoder) comparesLarge(head cluster.Event, events []cluster.Event) bool {
	for _, e := range events {
		if t.deltas && !head.Reset && !e.Progress && isLarge(e) {
			return true
		}
	}
	return false
}

// frame returns the frame of an event, and the memory that it holds. It does not change t; see sent.
func (t *viewsEncoder) frame(head cluster.Event, events []cluster.Event) (_ content, held int64) {
	switch {
	case head.Progress:
		return progressFrame(head), 0
	case head.Reset || !t.deltas:
		return eventFrame(head, func(j *jsonWriter) { t.writeResult(j, events) }, nil), 0
	}
	var patches []content
	for i, e := range events {
		if e.Progress {
			continue
		}
		patch, bytes := t.views[i].patch(e)
		if patch != nil {
			patches, held = append(patches, patch), held+bytes
		}
	}
	return eventFrame(head, func(j *jsonWriter) {
		writeList(j.text(`,"patch":`), patches, func(patch content) { patch(j) })
	}, nil), held
}

func (t *viewsEncoder) writeResult(j *jsonWriter, events []cluster.Event) {
	j.text(`,"result":{`)
	for i, e := range events {
		if i > 0 {
			j.text(",")
		}
		j.quoted(t.views[i].name).text(":").value(resultOf(e))
	}
	j.text("}")
}

// whole returns all views as a reset would send them. Unlike frame, it accepts the events that show has skipped.
func (t *viewsEncoder) whole(events []cluster.Event) content {
	return func(j *jsonWriter) {
		shown := make([]cluster.Event, len(events))
		for i, e := range events {
			shown[i], _ = t.views[i].show(e, t.views[i].value)
		}
		t.writeResult(j, shown)
	}
}

// sent records that the client has got events.
func (t *viewsEncoder) sent(events []cluster.Event) {
	for i, e := range events {
		if !e.Progress {
			t.views[i].existed, t.views[i].value = e.Exists, e.Value
		}
	}
}

// fewSteps is the length of a patch that is sent without measuring the whole view, which would cost more than the patch.
// A record that enters a full page takes two steps.
const fewSteps = 4

// patch returns the view's operations in a JSON Patch, separated by commas, and the memory that they hold. It replaces
// the whole view if that is shorter than many operations. It returns nil if there are no operations.
func (v *namedView) patch(e cluster.Event) (_ content, held int64) {
	result := resultOf(e)
	whole := content(func(j *jsonWriter) {
		j.text(`{"op":"replace","path":`).quoted(v.pointer).text(`,"value":`).value(result).text("}")
	})
	if !v.existed || !e.Exists {
		return whole, 0
	}
	steps := v.steps(e, v.value)
	if len(steps) == 0 {
		return nil, 0
	}
	for i := range steps {
		steps[i].Path = v.pointer + steps[i].Path
	}
	list := content(func(j *jsonWriter) {
		for i, s := range steps {
			if i > 0 {
				j.text(",")
			}
			writeStep(j, s)
		}
	})
	if len(steps) > fewSteps && !isShorter(list, contentWriter(whole)) {
		return whole, 0
	}
	return list, changesMemory(nil, steps)
}

// contentWriter is a content as an io.WriterTo that does not count its bytes.
type contentWriter content

// WriteTo implements io.WriterTo.
func (c contentWriter) WriteTo(w io.Writer) (int64, error) { return 0, content(c).writeTo(w) }

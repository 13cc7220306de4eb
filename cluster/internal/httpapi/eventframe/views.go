package eventframe

import (
	"io"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/tree"
)

// ViewsEncoder encodes the events of web.FeedConfig.Views, whose result is an object with one member for each view.
type ViewsEncoder struct {
	deltas bool
	views  []namedView
}

// namedView is one view, and what its client has.
type namedView struct {
	*View
	// pointer is name as a JSON Pointer.
	name, pointer string
	// existed and value are Exists and Value of the view's last event that was sent.
	existed bool
	value   tree.Value
}

// NewViewsEncoder returns an encoder for the views with the given names and queries. With deltas, it sends patches.
func NewViewsEncoder(names []string, queries []tree.Query, deltas bool) *ViewsEncoder {
	t := &ViewsEncoder{deltas: deltas, views: make([]namedView, len(names))}
	for i, name := range names {
		t.views[i] = namedView{View: NewView(queries[i], nil), name: name, pointer: string(memberPointer(nil, name))}
	}
	return t
}

// NeedsValues reports for each view whether it needs Event.Value.
func (t *ViewsEncoder) NeedsValues() []bool {
	values := make([]bool, len(t.views))
	for i, v := range t.views {
		values[i] = v.NeedsValues()
	}
	return values
}

// Show applies View.Show to events in place, and sets Progress in each that shows no change. It reports
// whether the caller must get an event.
func (t *ViewsEncoder) Show(head cluster.Event, events []cluster.Event) (visible bool) {
	for i, e := range events {
		if e.Progress && t.deltas {
			continue
		}
		shown, changed := t.views[i].Show(e, t.views[i].value)
		shown.Progress = e.Progress || !changed
		events[i], visible = shown, visible || !shown.Progress
	}
	return visible || head.Reset || head.Progress
}

// ComparesLarge reports whether Frame compares large results.
func (t *ViewsEncoder) ComparesLarge(head cluster.Event, events []cluster.Event) bool {
	for _, e := range events {
		if t.deltas && !head.Reset && !e.Progress && IsLarge(e) {
			return true
		}
	}
	return false
}

// Frame returns the frame of an event, and the memory that it holds. It does not change t; see Sent.
func (t *ViewsEncoder) Frame(head cluster.Event, events []cluster.Event) (_ jsonwrite.Content, held int64) {
	switch {
	case head.Progress:
		return progressFrame(head), 0
	case head.Reset || !t.deltas:
		return Event(head, func(j *jsonwrite.Writer) { t.writeResult(j, events) }, nil), 0
	}
	var patches []jsonwrite.Content
	for i, e := range events {
		if e.Progress {
			continue
		}
		patch, bytes := t.views[i].patch(e)
		if patch != nil {
			patches, held = append(patches, patch), held+bytes
		}
	}
	return Event(head, func(j *jsonwrite.Writer) {
		jsonwrite.List(j.Text(`,"patch":`), patches, func(patch jsonwrite.Content) { patch(j) })
	}, nil), held
}

func (t *ViewsEncoder) writeResult(j *jsonwrite.Writer, events []cluster.Event) {
	j.Text(`,"result":{`)
	for i, e := range events {
		if i > 0 {
			j.Text(",")
		}
		j.Quoted(t.views[i].name).Text(":").Value(ResultOf(e))
	}
	j.Text("}")
}

// Whole returns all views as a reset would send them. Unlike Frame, it accepts the events that Show has skipped.
func (t *ViewsEncoder) Whole(events []cluster.Event) jsonwrite.Content {
	return func(j *jsonwrite.Writer) {
		shown := make([]cluster.Event, len(events))
		for i, e := range events {
			shown[i], _ = t.views[i].Show(e, t.views[i].value)
		}
		t.writeResult(j, shown)
	}
}

// Sent records that the client has got events.
func (t *ViewsEncoder) Sent(events []cluster.Event) {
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
func (v *namedView) patch(e cluster.Event) (_ jsonwrite.Content, held int64) {
	result := ResultOf(e)
	whole := jsonwrite.Content(func(j *jsonwrite.Writer) {
		j.Text(`{"op":"replace","path":`).Quoted(v.pointer).Text(`,"value":`).Value(result).Text("}")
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
	list := jsonwrite.Content(func(j *jsonwrite.Writer) {
		for i, s := range steps {
			if i > 0 {
				j.Text(",")
			}
			writeStep(j, s)
		}
	})
	if len(steps) > fewSteps && !isShorter(list, contentWriter(whole)) {
		return whole, 0
	}
	return list, changesMemory(nil, steps)
}

// contentWriter is a jsonwrite.Content as an io.WriterTo that does not count its bytes.
type contentWriter jsonwrite.Content

// WriteTo implements io.WriterTo.
func (c contentWriter) WriteTo(w io.Writer) (int64, error) { return 0, jsonwrite.Content(c).Stream(w) }

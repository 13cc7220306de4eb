package web

import (
	"context"
	"io"
	"math"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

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
	size := measure{ctx: context.Background(), limit: math.MaxInt}
	// A value that has no JSON form fails in the result too, where it is reported.
	if list.writeTo(&size) != nil || fits(result, size.length) {
		return resultField(result)
	}
	return func(j *jsonWriter) { list(j.text(`,"patch":`)) }
}

func resultField(result io.WriterTo) content {
	return func(j *jsonWriter) { j.text(`,"result":`).value(result) }
}

func writeSteps(j *jsonWriter, steps []step) {
	writeList(j, steps, func(s step) {
		j.text(`{"op":"`).text(s.Op).text(`","path":`).quoted(s.Path)
		if s.Value != nil {
			j.text(`,"value":`).value(s.Value)
		}
		j.text("}")
	})
}

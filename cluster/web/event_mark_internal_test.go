package web

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

func TestMarkFrameIsTheJSONOfAMark(t *testing.T) {
	expired := []api.Expiry{{Path: `"<é>"`, Revision: 3, Reason: "lease"}, {Path: "b"}}
	for _, mark := range []api.Mark{{}, {Revision: 1 << 63, Synced: true}, {Expired: expired}, {Synced: true, Expired: expired[:1]}} {
		var got, want strings.Builder
		_ = markFrame("name", mark.Revision, mark.Synced, mark.Expired).writeTo(&got)
		_ = content(func(j *jsonWriter) {
			frameOf("", mark)(j.text("event: name\nid: ").number(mark.Revision).text("\n"))
		}).writeTo(&want)
		if got.String() != want.String() {
			t.Errorf("got %q, want %q", &got, &want)
		}
	}
}

func TestEncodingAProgressEventAllocatesOnlyItsClosure(t *testing.T) {
	var buffer frameBuffer
	var encoder eventEncoder
	ctx := t.Context()
	allocations := testing.AllocsPerRun(100, func() { _ = buffer.fill(ctx, encoder.frame(cluster.Event{Progress: true, Revision: 1000})) })
	if want := "event: progress\nid: 1000\ndata: {\"revision\":1000}\n\n"; allocations > 1 || string(buffer.text.kept) != want {
		t.Errorf("%v allocations for %q", allocations, buffer.text.kept)
	}
}

package eventframe

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/web/api"
)

func TestMarkFrameIsTheJSONOfAMark(t *testing.T) {
	expired := []api.Expiry{{Path: `"<é>"`, Revision: 3, Reason: "lease"}, {Path: "b"}}
	for _, mark := range []api.Mark{{}, {Revision: 1 << 63, Synced: true}, {Expired: expired}, {Synced: true, Expired: expired[:1]}} {
		var got, want strings.Builder
		_ = Mark("name", mark.Revision, mark.Synced, mark.Expired).Stream(&got)
		_ = jsonwrite.Content(func(j *jsonwrite.Writer) {
			Of("", mark)(j.Text("event: name\nid: ").Number(mark.Revision).Text("\n"))
		}).Stream(&want)
		if got.String() != want.String() {
			t.Errorf("got %q, want %q", &got, &want)
		}
	}
}

func TestEncodingAProgressEventAllocatesOnlyItsClosure(t *testing.T) {
	var buffer jsonwrite.FrameBuffer
	var encoder Encoder
	ctx := t.Context()
	allocations := testing.AllocsPerRun(100, func() { _ = buffer.Fill(ctx, encoder.Frame(cluster.Event{Progress: true, Revision: 1000})) })
	if want := "event: progress\nid: 1000\ndata: {\"revision\":1000}\n\n"; allocations > 1 || string(buffer.Bytes()) != want {
		t.Errorf("%v allocations for %q", allocations, buffer.Bytes())
	}
}

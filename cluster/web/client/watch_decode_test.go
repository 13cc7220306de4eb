package client

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
)

func TestDecodeEventAgreesWithEncodingJSON(t *testing.T) {
	for _, data := range []string{
		`{"revision":0}`, `{"revision":18446744073709551615}`, `{"revision":18446744073709551616}`, `{"revision":01}`, `{"revision":}`,
		`{"revision":-1}`, `{"revision":1`, `x{"revision":1}`, `{"revision":1,"exists":false}`, `{"revision":2,"result":{"revision":1}}`,
	} {
		want := api.Event{Exists: true}
		wantErr := json.Unmarshal([]byte(data), &want)
		if got, err := decodeEvent([]byte(data)); (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v; want %+v, %v", data, got, err, want, wantErr)
		}
	}
}

func TestProgressEventsAllocateLittle(t *testing.T) {
	const events = 1000
	stream := strings.Repeat("time: 1700000000\nevent: progress\nid: 12\ndata: {\"revision\":12}\n\n: keep-alive\n\n", events)
	var at position
	allocations := testing.AllocsPerRun(1, func() {
		for e := range readEvents(strings.NewReader(stream)) {
			at.advance(e)
		}
	})
	// Each event copies its time, name and data.
	if allocations > 3.1*events || *at.since != 12 {
		t.Errorf("%v allocations for %d events up to revision %d", allocations, events, *at.since)
	}
}

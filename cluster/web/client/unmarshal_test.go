package client

import (
	"encoding/json"
	"reflect"
	"testing"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

func FuzzUnmarshal(f *testing.F) {
	for _, text := range []string{
		`{"revision":7}`, `{"revision":07}`, `{"revision":}`, `{"revision":18446744073709551616}`, `{"a":{"revision":7}`, `<html>`,
		`{"revision":7,"value":null,"modified":0,"version":1}`,
		`{"revision":7,"value": {"a":1,"value":2,"modified":3} ,"modified":5,"version":1}`,
		`{"revision":7,"value":1,"ttl":2,"modified":5,"version":1}`,
		`{"revision":7,"value":1,"modified":5,"version":1,"ttl":2}`,
		`{"revision":7,"value":"a,"modified":5,"version":1}`,
		`{"revision":7,"modified":5,"version":1}`,
	} {
		f.Add([]byte(text + "\n"))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for _, into := range [][2]any{{new(api.Item), new(api.Item)}, {new(api.WriteResult), new(api.WriteResult)}} {
			got, want := unmarshal(text, into[0]), json.Unmarshal(text, into[1])
			if (got == nil) != (want == nil) || !reflect.DeepEqual(into[0], into[1]) {
				t.Errorf("got %+v, error %v; encoding/json gives %+v, error %v", into[0], got, into[1], want)
			}
		}
	})
}

func TestUsualResponsesAreDecodedCheaply(t *testing.T) {
	var written, read []byte
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes := clientOfMembers(c, "a")
		if _, err := nodes.Put(t.Context(), tree.Path{"a"}, 1, RawResponse(&written)); err != nil {
			t.Fatal(err)
		}
		if _, err := nodes.Get(t.Context(), tree.Path{"a"}, RawResponse(&read)); err != nil {
			t.Fatal(err)
		}
	})
	var result api.WriteResult
	if n := testing.AllocsPerRun(100, func() { _ = unmarshal(written, &result) }); n > 0 || result.Revision != 1 {
		t.Errorf("%s: revision %d with %v allocations", written, result.Revision, n)
	}
	if _, ok := parsePlainItem(read); !ok {
		t.Errorf("%s is left to encoding/json", read)
	}
}

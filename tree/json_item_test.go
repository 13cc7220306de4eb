package tree

import (
	"bytes"
	"errors"
	"testing"
)

func TestItemJSONRoundTrip(t *testing.T) {
	trees := []*Tree{New(), sample(t), treeOf(t, `{"a":{"b":[{},[],null]}}`)}
	for seed := range int64(20) {
		trees = append(trees, treeOf(t, randomContent(seed).String()))
	}
	for _, tr := range trees {
		var text bytes.Buffer
		must(t, tr.Root().WriteJSON(&text))
		if got, err := ParseJSON(text.Bytes()); err != nil || !got.Equal(tr.Root().Value()) {
			t.Errorf("%v is written as %s, which reads as %v, %v", tr.Root().Value(), &text, got, err)
		}
	}
	var text bytes.Buffer
	must(t, treeOf(t, `{"a":{"b":[1,2.0]},"c":{}}`).Root().WriteJSON(&text))
	if want := "{\n  \"a\": {\n    \"b\": [\n      1,\n      2.0\n    ]\n  },\n  \"c\": {}\n}\n"; text.String() != want {
		t.Errorf("got %s, want %s", &text, want)
	}
}

// pieces is a writer that records its longest write and fails after a number of writes.
type pieces struct {
	longest, left int
}

var errFull = errors.New("full")

func (p *pieces) Write(piece []byte) (int, error) {
	if p.longest, p.left = max(p.longest, len(piece)), p.left-1; p.left < 0 {
		return 0, errFull
	}
	return len(piece), nil
}

func TestItemJSONIsStreamed(t *testing.T) {
	e := New().Edit()
	for i := range 20_000 {
		must(t, e.Set(Path{"items", indexKey(i)}, StringValue("some text")))
	}
	all := pieces{left: 1000}
	if err := e.Tree().Root().WriteJSON(&all); err != nil || all.longest > 2*flushBytes || all.left > 995 {
		t.Errorf("error %v after %d pieces, the longest of %d bytes", err, 1000-all.left, all.longest)
	}
	if err := e.Tree().Root().WriteJSON(&pieces{left: 2}); !errors.Is(err, errFull) {
		t.Errorf("error %v of a full disk", err)
	}
}

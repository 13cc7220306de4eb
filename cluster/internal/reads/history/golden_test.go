package history

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The golden segment pins the format. It has every form of a write and every undo step.
func TestGoldenSegmentIsRead(t *testing.T) {
	wide := make(map[string]int)
	for i := range 70 {
		wide[fmt.Sprint("k", i)] = i
	}
	s, written := newSource(t), segment{}
	for _, step := range []struct {
		kind  protocol.OperationKind
		path  tree.Path
		value any
	}{
		{protocol.OpSet, nil, map[string]any{"wide": wide, "list": []string{"a", "b"}}},
		{protocol.OpPut, tree.Path{"wide"}, map[string]any{"k1": 1.5}},
		{protocol.OpDifference, tree.Path{"list"}, []string{"a"}},
		{protocol.OpRemove, tree.Path{"wide"}, nil},
	} {
		value, _ := tree.ValueOf(step.value)
		s.do(protocol.Operation{Kind: step.kind, Path: step.path, Value: value})
		written.add(s.Machine.State().Changes[0])
	}
	const golden = "testdata/segment-v1.bin"
	content, err := os.ReadFile(golden)
	if err != nil || !bytes.Equal(content, written.encode()) {
		t.Fatalf("the encoding differs from %s: %v", golden, err)
	}
	files := inMemory()
	_ = files.Write(written.name(), func(w io.Writer) error { return written.writeFile(w, written.writeBody) })
	n := newNode(t, files)
	n.install(s.Machine.State())
	for revision := range s.revision() {
		n.has(s, revision)
	}
}

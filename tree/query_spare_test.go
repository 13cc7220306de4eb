package tree

import (
	"fmt"
	"runtime"
	"testing"
)

func TestResultKeepsNoRoomForMissingFields(t *testing.T) {
	const records, fields, noise = 1000, 64, 48 << 10
	var asked []string
	record := map[string]Value{"f0": IntValue(1)}
	for i := range fields {
		asked = append(asked, fmt.Sprint("f", i))
		record[fmt.Sprint("other", i)] = IntValue(1)
	}
	edit := New().Edit()
	for i := range records {
		must(t, edit.Set(Path{fmt.Sprint(i)}, ObjectValue(record)))
	}
	// With a link, the result is a value from the start, and its estimate is made from that value.
	must(t, edit.Set(Path{"link"}, LinkValue(Path{"0"})))
	now := edit.Tree()
	q, err := Subtree(nil).Select(Each(Fields(asked...)))
	must(t, err)
	base := int64(liveHeap())
	result := q.Result(now)
	result.Value()
	held := int64(liveHeap()) - base
	structure, value := Internals.MemoryOfResult(result)
	if result.full == nil || held > structure+value+noise {
		t.Errorf("the result takes %d bytes, and is estimated at %d", held, structure+value)
	}
	runtime.KeepAlive(now)
}

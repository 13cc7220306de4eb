package tree

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

// More keys than the cache holds evict each other. Their lengths are on both sides of maxCachedKeyBytes.
func TestDecodedKeysDoNotDependOnEarlierOnes(t *testing.T) {
	for i := range 3000 {
		key := fmt.Sprint(strings.Repeat("k", i%(2*maxCachedKeyBytes)), i%1000)
		want := ObjectValue(map[string]Value{"": IntValue(1), "name": {}, key: fieldsOf(i%(2*maxPackedChildren), mixedField)})
		if got, _, err := Internals.ConsumeValue(Internals.AppendValue(nil, want)); err != nil || !got.Equal(want) {
			t.Fatalf("got %v and error %v, want %v", got, err, want)
		}
	}
}

func TestInvalidKeyIsRejectedEachTime(t *testing.T) {
	for _, key := range []string{mapKey, anchorKey, "\xff"} {
		encoded := Internals.AppendValue(nil, ObjectValue(map[string]Value{key: {}}))
		for range 10 {
			if v, _, err := Internals.ConsumeValue(encoded); !errors.Is(err, ErrCorrupt) {
				t.Fatalf("key %q: got %v and error %v", key, v, err)
			}
		}
	}
}

// Whoever keeps a part of a decoded value, such as a tree, a link or an index, need not copy that part.
func TestPartOfADecodedValueKeepsNothingElseAlive(t *testing.T) {
	const values = 500
	var kept []string
	before := int64(liveHeap())
	for i := range values {
		key := fmt.Sprint("key", i)
		v, _, err := Internals.ConsumeValue(Internals.AppendValue(nil, ObjectValue(map[string]Value{
			key: StringValue("text"), "link": LinkValue(Path{"target"}), "large": StringValue(strings.Repeat("x", 2000)),
		})))
		must(t, err)
		members := v.members()
		kept = append(kept, members[0].key, members[0].value.Str(), members[1].key, members[2].value.target()[0])
	}
	if perValue := (int64(liveHeap()) - before) / values; perValue > 500 {
		t.Errorf("four short strings of a value keep %d bytes alive", perValue)
	}
	runtime.KeepAlive(kept)
}

package tree

import (
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestEditThatAssumesDecodedInputStillChecksTheDepth(t *testing.T) {
	for _, keys := range []int{1, 30, MaxDepth, MaxDepth + 1} {
		for _, innermost := range []Value{IntValue(1), ArrayValue(), ObjectValue(nil)} {
			p, v := slices.Repeat(Path{"k"}, keys), innermost
			for levels := 0; keys+levels <= MaxDepth+2; levels++ {
				trusting := New().Edit()
				Internals.AssumeDecoded(trusting)
				got, want := trusting.Set(p, v), New().Edit().Set(p, v)
				if fmt.Sprint(got) != fmt.Sprint(want) || errors.Is(got, ErrTooLarge) != (keys+levels > MaxDepth) {
					t.Errorf("%d levels at %d keys: got %v, want %v", levels, keys, got, want)
				}
				if levels%2 == 0 {
					v = ArrayValue(v, NullValue())
				} else {
					v = ObjectValue(map[string]Value{"a": {}, "b": v})
				}
			}
		}
	}
}

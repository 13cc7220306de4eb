package protocol

import (
	"fmt"
	"math"
	"testing"
)

func TestCreatedKeysKeepTheirFormat(t *testing.T) {
	for _, revision := range []uint64{0, 9, 10, 1e15, 1e16 - 1, 1e16, math.MaxUint64} {
		for _, n := range []int{0, 10, 9999, 10000} {
			if got, want := CreatedKey(revision, n), fmt.Sprintf("%016d-%04d", revision, n); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

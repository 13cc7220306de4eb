package main

import (
	"fmt"
	"io"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/mutants"
)

func TestSharesSelectEachMutantOnce(t *testing.T) {
	tier.Long(t)
	all, err := mutants.All()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, 14, len(all)} {
		selected := map[string]int{}
		for k := 1; k <= n; k++ {
			h, err := parseHunt([]string{"-share", fmt.Sprintf("%d/%d", k, n)}, io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			patches, err := h.patches()
			if err != nil || len(patches) > len(all)/n+1 || patches[0].File != all[k-1].File {
				t.Fatalf("share %d/%d has %d mutants, error %v", k, n, len(patches), err)
			}
			for _, patch := range patches {
				selected[patch.File]++
			}
		}
		for _, patch := range all {
			if selected[patch.File] != 1 {
				t.Errorf("%d shares select %s %d times, want once", n, patch.File, selected[patch.File])
			}
		}
	}
}

func TestInvalidSharesAreRejected(t *testing.T) {
	for _, text := range []string{"", "3", "0/14", "15/14", "1/0", "-1/2", "a/b", "1/2/3", "3/3"} {
		h, err := parseHunt([]string{"-only", "1,2", "-share", text}, io.Discard)
		if err == nil {
			_, err = h.patches()
		}
		if err == nil {
			t.Errorf("-share %q of two mutants was accepted", text)
		}
	}
}

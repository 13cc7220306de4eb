package nodehook

import (
	"runtime"
	"testing"
)

func TestShareAgreesOnAValueUntilItIsUnused(t *testing.T) {
	values := NewShared()
	share := func(key, text string) *string { return Share(values, key, &text) }
	first := share("a", "first")
	if second, other := share("a", "second"), share("b", "other"); second != first || *other != "other" {
		t.Errorf("shared %q and %q", *second, *other)
	}
	runtime.GC()
	if later := share("a", "later"); *later != "later" {
		t.Errorf("the unused value %q is still shared", *later)
	}
}

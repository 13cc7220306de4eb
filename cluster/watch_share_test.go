package cluster

import (
	"runtime"
	"testing"
)

func TestShareAgreesOnAValueUntilItIsUnused(t *testing.T) {
	values := newSharedValues()
	share := func(key, text string) *string {
		var options watchOptions
		value := &text
		Share(key, &value)(&options)
		options.share(values)
		return value
	}
	first := share("a", "first")
	if second, other := share("a", "second"), share("b", "other"); second != first || *other != "other" {
		t.Errorf("shared %q and %q", *second, *other)
	}
	runtime.GC()
	if later := share("a", "later"); *later != "later" {
		t.Errorf("the unused value %q is still shared", *later)
	}
}

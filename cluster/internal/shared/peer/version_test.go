package peer

import (
	"errors"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestVersionEncoding(t *testing.T) {
	if got := string(EncodeVersion(3, "v1.2.0")); got != "\x03v1.2.0" {
		t.Errorf("encoded as %q", got)
	}
	for _, body := range []string{"", "\x80", "\x03\xff", "\x03" + strings.Repeat("v", maxVersionBytes+1)} {
		if level, version, err := DecodeVersion([]byte(body)); level != 0 || version != "" || !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%q: level %d, version %q, error %v", body, level, version, err)
		}
	}
}

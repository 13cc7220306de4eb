package peer

import (
	"errors"
	"runtime/debug"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestModuleVersionIsThatOfGstate(t *testing.T) {
	service := debug.Module{Path: "example.com/shop", Version: "v9.0.0"}
	replacedBy := func(version string) []*debug.Module {
		return []*debug.Module{{Path: modulePath, Version: "v1.2.0", Replace: &debug.Module{Path: "fork", Version: version}}}
	}
	for name, test := range map[string]struct {
		build debug.BuildInfo
		want  string
	}{
		"main module":     {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "v1.1.0"}}, "v1.1.0"},
		"dependency":      {debug.BuildInfo{Main: service, Deps: []*debug.Module{{Path: modulePath, Version: "v1.2.0"}}}, "v1.2.0"},
		"fork":            {debug.BuildInfo{Main: service, Deps: replacedBy("v1.2.1")}, "v1.2.1"},
		"local directory": {debug.BuildInfo{Main: service, Deps: replacedBy("")}, unversioned},
		"not listed":      {debug.BuildInfo{Main: service}, unversioned},
	} {
		if got := moduleVersion(&test.build); got != test.want {
			t.Errorf("%s: version %q, want %q", name, got, test.want)
		}
	}
}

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

package version

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsThatOfGstateOrOfItsSources(t *testing.T) {
	const pseudo = "v0.6.1-0.20270102030405-0123456789ab+dirty"
	service := debug.Module{Path: "example.org/service", Version: "v9.0.0"}
	replacedBy := func(version string) []*debug.Module {
		return []*debug.Module{{Path: modulePath, Version: "v1.2.0", Replace: &debug.Module{Path: "fork", Version: version}}}
	}
	for name, test := range map[string]struct {
		build debug.BuildInfo
		want  string
	}{
		"main module":             {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "v1.1.0"}}, "v1.1.0"},
		"untagged commit":         {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: pseudo}}, pseudo},
		"outside version control": {debug.BuildInfo{Main: debug.Module{Path: modulePath, Version: "(devel)"}}, source},
		"dependency":              {debug.BuildInfo{Main: service, Deps: []*debug.Module{{Path: modulePath, Version: "v1.2.0"}}}, "v1.2.0"},
		"fork":                    {debug.BuildInfo{Main: service, Deps: replacedBy("v1.2.1")}, "v1.2.1"},
		"directory":               {debug.BuildInfo{Main: service, Deps: replacedBy("(devel)")}, source},
		"empty version":           {debug.BuildInfo{Main: service, Deps: replacedBy("")}, source},
		"not listed":              {debug.BuildInfo{Main: service}, source},
	} {
		if got := of(&test.build); got != test.want {
			t.Errorf("%s: version %q, want %q", name, got, test.want)
		}
	}
}

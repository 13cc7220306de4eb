package peer

import (
	"fmt"
	"runtime/debug"
	"sync"
	"unicode/utf8"

	"example.com/gstate/tree"
)

const (
	modulePath = "example.com/gstate"
	// unversioned is what the Go toolchain records for a build outside version control.
	unversioned = "(devel)"
	// maxVersionBytes bounds the text that a peer can put into a health report.
	maxVersionBytes = 256
)

// ModuleVersion returns the version of the gstate module in this program.
var ModuleVersion = sync.OnceValue(func() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return unversioned
	}
	return moduleVersion(build)
})

// moduleVersion finds gstate in a build, either as the main module or as a dependency of a service.
func moduleVersion(build *debug.BuildInfo) string {
	for _, module := range append([]*debug.Module{&build.Main}, build.Deps...) {
		if module.Path != modulePath {
			continue
		}
		if module.Replace != nil {
			module = module.Replace
		}
		if module.Version != "" {
			return module.Version
		}
	}
	return unversioned
}

// EncodeVersion returns the response to KindVersion.
func EncodeVersion(knownLevel uint64, version string) []byte {
	return append(EncodeNumbers(knownLevel), version...)
}

// DecodeVersion is the inverse of EncodeVersion. It returns zero values with an error.
func DecodeVersion(body []byte) (knownLevel uint64, version string, err error) {
	text, err := ConsumeNumbers(body, &knownLevel)
	if err != nil {
		return 0, "", err
	}
	if len(text) > maxVersionBytes || !utf8.Valid(text) {
		return 0, "", fmt.Errorf("%w: a peer's version must be at most %d bytes of UTF-8", tree.ErrCorrupt, maxVersionBytes)
	}
	return knownLevel, string(text), nil
}

// Package version reports which version of gstate a program contains.
//
// The version is only shown to people. Nodes compare feature levels, never versions.
package version

import (
	"runtime/debug"
	"sync"
)

// source is the version of these sources: the next release with the suffix "-dev", except in the
// commit of a release. See "Making a release" in docs/internals/maintaining.md.
const source = "v0.12.0-dev"

const modulePath = "example.com/gstate"

// String returns the version that the go command recorded for the gstate module. If it recorded
// none, as for a module that is replaced by a directory, String returns the version of the sources.
var String = sync.OnceValue(func() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return source
	}
	return of(build)
})

// of finds gstate in a build, either as the main module or as a dependency of a service.
func of(build *debug.BuildInfo) string {
	for _, module := range append([]*debug.Module{&build.Main}, build.Deps...) {
		if module.Path != modulePath {
			continue
		}
		if module.Replace != nil {
			module = module.Replace
		}
		if module.Version != "" && module.Version != "(devel)" {
			return module.Version
		}
	}
	return source
}

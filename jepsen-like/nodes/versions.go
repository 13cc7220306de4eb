package nodes

import (
	"debug/buildinfo"
	"fmt"
	"strings"
)

// Versions returns the versions in a binary: Go, the commit if it was built in a repository, Raft
// and bbolt.
func Versions(binary string) (map[string]string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, fmt.Errorf("versions of %s: %w", binary, err)
	}
	versions := map[string]string{"go": info.GoVersion}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision", "vcs.modified":
			versions[strings.TrimPrefix(setting.Key, "vcs.")] = setting.Value
		}
	}
	for _, module := range info.Deps {
		if strings.Contains(module.Path, "raft") || strings.Contains(module.Path, "bbolt") {
			versions[module.Path] = module.Version
		}
	}
	return versions, nil
}

//go:build unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestOtherBuildRunsItsOwnNodes(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	other := filepath.Join(t.TempDir(), "other")
	if err := os.WriteFile(other, fmt.Appendf(nil, "#!/bin/sh\necho >>\"$0.starts\"\nexec %q \"$@\"\n", self), 0o700); err != nil {
		t.Fatal(err)
	}
	r := bench(t, "-systems", "gstate,gstate@"+other, "-experiments", "writes", "-writers", "2", "-places", "leader")
	if starts, err := os.ReadFile(other + ".starts"); len(starts) != nodes {
		t.Errorf("the other build was started %d times, want %d: %v", len(starts), nodes, err)
	}
	for name, want := range map[string]bool{
		"writes, 2 writers":                   false,
		"writes, 2 writers on a follower":     false,
		"writes, 2 writers on the leader":     true,
		"writes, 2 writers on the leader CPU": runtime.GOOS == "linux",
	} {
		for _, system := range r.Systems {
			if value := r.figure(name, system); (value > 0) != want {
				t.Errorf("%q is %v for %s", name, value, system)
			}
		}
	}
}

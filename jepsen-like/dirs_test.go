package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// dirFlags are the flags that name a directory, with their commands.
var dirFlags = map[string][]string{
	"-dir":    {"-time", "2s"},
	"-traces": {"simulate", "-seeds", "1"},
	"-keep":   {"simulate", "-seeds", "1"},
}

func TestDirectoryFlagsCreateDirectories(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // without a go command, no run starts
	for name, args := range dirFlags {
		dir := filepath.Join(t.TempDir(), "deep", "er")
		var out bytes.Buffer
		if status := run(t.Context(), append(args, name, dir), &out, &out); status != exitBroken {
			t.Errorf("%s: status %d, want %d\n%s", name, status, exitBroken, out.String())
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s: want an empty directory, has %v, error %v", name, left, err)
		}
	}
}

// The error must come before anything is built.
func TestDirectoryFlagErrorComesFirst(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for name, args := range dirFlags {
		var out bytes.Buffer
		status := run(t.Context(), append(args, name, filepath.Join(file, "beneath")), &out, &out)
		if status != exitBroken || !strings.Contains(out.String(), name+": mkdir "+file) {
			t.Errorf("%s: status %d, want %d and the directory: %s", name, status, exitBroken, out.String())
		}
	}
}

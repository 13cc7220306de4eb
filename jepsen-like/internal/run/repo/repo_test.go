package repo

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestRootIsFoundFromEveryDirectoryInside(t *testing.T) {
	outside := t.TempDir()
	root := filepath.Join(outside, "clone")
	for _, module := range []string{".", Harness, "cluster/telemetry"} {
		dir := filepath.Join(root, module)
		err := errors.Join(os.MkdirAll(filepath.Join(dir, "internal"), 0o700), os.WriteFile(filepath.Join(dir, "go.mod"), nil, 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{".", "internal", Harness, Harness + "/internal", "cluster/telemetry"} {
		t.Chdir(filepath.Join(root, dir))
		got, err := Root()
		if got != root || err != nil {
			t.Errorf("in %s: got %q, %v; want %q", dir, got, err, root)
		}
	}
	t.Chdir(outside)
	got, err := Root()
	if !errors.Is(err, ErrOutside) {
		t.Errorf("outside: got %q, %v; want ErrOutside", got, err)
	}
}

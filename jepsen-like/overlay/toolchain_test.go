package overlay

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSetSupportsOnlyListedVersions(t *testing.T) {
	set := Set{
		Edits:    []Edit{{Anchor: "common"}},
		Versions: map[string]Set{"go1.26": {}, "go1.27": {Edits: []Edit{{Anchor: "extra"}}}},
	}
	for goVersion, wantEdits := range map[string]int{
		"go1.26.8": 1, "go1.26.8 X:jsonv2": 1, "go1.26.8-X:jsonv2": 1, "go1.27rc1": 2, "go1.27.3": 2,
		"go1.25.4": 0, "go1.28.0": 0, "go1.270": 0, "devel go1.27-abcdef": 0,
	} {
		got, err := set.resolve(toolchain{GOVERSION: goVersion})
		if len(got.Edits) != wantEdits || (err != nil) != (wantEdits == 0) {
			t.Errorf("%s: %d edits, error %v, want %d edits", goVersion, len(got.Edits), err, wantEdits)
		}
		if err != nil && !(errors.Is(err, ErrToolchain) && errors.Is(err, ErrAnchor) &&
			strings.Contains(err.Error(), goVersion) && strings.Contains(err.Error(), "go1.26, go1.27")) {
			t.Errorf("%s: error %v, want ErrToolchain with this version and the supported ones", goVersion, err)
		}
	}
}

// TestAnchorsMatchThisToolchain applies every set without compiling it, so the
// fast tier notices a patch release of Go that moves an anchor.
func TestAnchorsMatchThisToolchain(t *testing.T) {
	for _, sets := range [][]Set{{Clocks()}, {Seeded(), Disks(), LocalClocks()}} {
		_, err := Make(t.Context(), t.TempDir(), sets...)
		if errors.Is(err, ErrToolchain) {
			t.Skip(err)
		}
		if err != nil {
			t.Error(err)
		}
	}
}

func TestDownloadedToolchainHasStableLink(t *testing.T) {
	modules, home := t.TempDir(), t.TempDir()
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, home)
	}
	downloaded := toolchain{GOROOT: filepath.Join(modules, "golang.org", "toolchain"), GOMODCACHE: modules}
	installed := toolchain{GOROOT: modules + "-go", GOMODCACHE: modules}
	if !downloaded.isDownloaded() || installed.isDownloaded() {
		t.Fatalf("isDownloaded is %v inside the module cache and %v beside it", downloaded.isDownloaded(), installed.isDownloaded())
	}
	link := func(dir string) string {
		t.Helper()
		linked, err := downloaded.linked(dir)
		if err != nil {
			t.Fatal(err)
		}
		if target, err := os.Readlink(linked.GOROOT); err != nil || target != downloaded.GOROOT || linked.isDownloaded() {
			t.Fatalf("GOROOT %s links to %q, error %v", linked.GOROOT, target, err)
		}
		return linked.GOROOT
	}
	first := link(t.TempDir())
	if second := link(t.TempDir()); second != first || !strings.HasPrefix(first, home) {
		t.Errorf("GOROOT is %s, then %s, want one path in %s", first, second, home)
	}

	// Something else is at the stable path: it is neither used nor replaced.
	if err := errors.Join(os.Remove(first), os.Mkdir(first, 0o700)); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if fallback := link(dir); filepath.Dir(fallback) != dir {
		t.Errorf("GOROOT is %s, want it in %s", fallback, dir)
	}
}

package commands

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOutputFollowsSymbolicLinks(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(
		os.MkdirAll("volume/deep", 0o700), os.WriteFile("volume/old", []byte("old"), 0o600),
		os.Symlink("volume/old", "existing"), os.Symlink("volume/new", "dangling"),
		os.Symlink("volume/deep", "dir"), os.Symlink("../up", "volume/deep/relative"), os.Symlink("loop", "loop"),
	); err != nil {
		t.Fatal(err)
	}
	for name, target := range map[string]string{"existing": "volume/old", "dangling": "volume/new", "dir/relative": "volume/up"} {
		err := writeFile(t.Context(), name, 0o600, nil, writing(name))
		content, _ := os.ReadFile(target)
		if _, notLink := os.Readlink(name); err != nil || notLink != nil || string(content) != name {
			t.Errorf("%s: error %v, link %v, and %s has %q", name, err, notLink, target, content)
		}
	}
	for name, want := range map[string]string{"dir": "is a directory", "loop": "symbolic links", "missing/file": "no such file"} {
		if err := writeFile(t.Context(), name, 0o600, nil, writing("")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", name, err, want)
		}
	}
}

func TestOutputAppendsToAnInheritedDescriptor(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	fmt.Fprint(log, "before ")
	err = writeFile(t.Context(), fmt.Sprint("/dev/fd/", log.Fd()), 0o600, nil, writing("after"))
	if content, _ := os.ReadFile(log.Name()); err != nil || string(content) != "before after" {
		t.Errorf("an inherited file has %q, with error %v", content, err)
	}

}

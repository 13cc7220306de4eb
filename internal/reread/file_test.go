//go:build linux || darwin

package reread

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// write gives every file the same modification time, as a reproducible image does.
func write(path, text string) error {
	return errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chtimes(path, time.Unix(9, 0), time.Unix(9, 0)))
}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, f *File, want string) {
	t.Helper()
	if got, err := f.Content(); got != want || err != nil {
		t.Fatalf("got %q, %v, want %q", got, err, want)
	}
}

func TestReplacementIsNoticedAtOnce(t *testing.T) {
	tier.Long(t)
	for name, deploy := range map[string]func(*testing.T, *File){
		"in place":      func(t *testing.T, f *File) { check(t, write("file", "new")) },
		"rename":        func(t *testing.T, f *File) { check(t, os.Rename("v2/file", "v1/file")) },
		"reused inode":  func(t *testing.T, f *File) { check(t, os.Remove("v1/file"), write("v1/file", "new")) },
		"symbolic link": func(t *testing.T, f *File) { check(t, os.Symlink("v2", "next"), os.Rename("next", "..data")) },
		"older time": func(t *testing.T, f *File) {
			check(t, write("file", "new"), os.Chtimes("file", time.Unix(1, 0), time.Unix(1, 0)))
		},
		"briefly empty": func(t *testing.T, f *File) {
			check(t, write("file", ""))
			expect(t, f, "")
			check(t, write("file", "new"))
		},
		"briefly missing": func(t *testing.T, f *File) {
			check(t, os.Remove("file"))
			if _, err := f.Content(); !errors.Is(err, fs.ErrNotExist) {
				t.Error(err)
			}
			check(t, write("file", "new"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir()) // laid out as a Kubernetes volume
			check(t, os.Mkdir("v1", 0o700), os.Mkdir("v2", 0o700), write("v1/file", "old"), write("v2/file", "new"),
				os.Symlink("v1", "..data"), os.Symlink("..data/file", "file"))
			f := &File{Path: "file"}
			expect(t, f, "old")
			time.Sleep(clockTick) // file times do not follow virtual time
			expect(t, f, "old")
			deploy(t, f)
			expect(t, f, "new")
		})
	}
}

func TestChangeThatKeepsAllAttributesIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &File{Path: filepath.Join(t.TempDir(), "file")}
		hide := func(text string) {
			check(t, write(f.Path, text))
			info, err := os.Stat(f.Path)
			check(t, err)
			f.info = info
		}
		check(t, write(f.Path, "1"))
		expect(t, f, "1")
		hide("2") // within the tick of the first write
		time.Sleep(clockTick)
		expect(t, f, "2")
		hide("3")
		expect(t, f, "2") // the file is not read on every call
		time.Sleep(maxAge)
		expect(t, f, "3")
	})
}

// A shell passes <(command) as such a path.
func TestPipeIsReadOnce(t *testing.T) {
	r, w, err := os.Pipe()
	check(t, err)
	defer r.Close()
	_, err = w.WriteString("text")
	check(t, err, w.Close())
	f := &File{Path: fmt.Sprint("/dev/fd/", r.Fd())}
	expect(t, f, "text")
	expect(t, f, "text")
}

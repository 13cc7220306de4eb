package overlay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// toolchain is a Go installation and the way to run its go command.
type toolchain struct {
	// The fields of "go env -json".
	GOROOT, GOMODCACHE, GOVERSION string

	program string   // the go command
	env     []string // added to the environment of this process
}

// findToolchain describes the toolchain that the go command on PATH selects for
// the working directory. It may differ from the one that built this program.
func findToolchain(ctx context.Context) (toolchain, error) {
	t := toolchain{program: "go"}
	output, err := t.output(ctx, "env", "-json", "GOROOT", "GOMODCACHE", "GOVERSION")
	if err != nil {
		return toolchain{}, err
	}
	if err := json.Unmarshal(output, &t); err != nil {
		return toolchain{}, fmt.Errorf("go env: %w", err)
	}
	return t, nil
}

// language returns the language version, such as "go1.26". It is empty for a
// development build.
func (t toolchain) language() string {
	release, _, _ := strings.Cut(t.GOVERSION, " ") // a list of experiments may follow
	return version.Lang(release)
}

// isDownloaded reports whether the toolchain is in the module cache, where the
// go command puts the toolchains that it downloads.
func (t toolchain) isDownloaded() bool {
	relative, err := filepath.Rel(t.GOMODCACHE, t.GOROOT)
	return err == nil && filepath.IsLocal(relative)
}

// linked returns the same toolchain with a GOROOT outside the module cache,
// because an overlay may not name files inside it. The new GOROOT is a symbolic
// link, so nothing is copied and nothing in the module cache changes.
//
// The link is in the user's cache directory: the path becomes part of every
// binary, and must be stable for builds to be reproducible. If that directory
// is not writable, the link is in dir.
func (t toolchain) linked(dir string) (toolchain, error) {
	var root string
	cache, err := os.UserCacheDir()
	if err == nil {
		root, err = t.link(filepath.Join(cache, "gstate-overlay"))
	}
	if err != nil {
		root, err = t.link(dir)
	}
	if err != nil {
		return toolchain{}, fmt.Errorf("%w: %s is in the module cache and cannot be linked: %w", ErrToolchain, t.GOROOT, err)
	}
	t.GOROOT, t.program = root, filepath.Join(root, "bin", "go")
	t.env = []string{"GOROOT=" + root, "GOTOOLCHAIN=local"}
	return t, nil
}

// link returns the path of a link to GOROOT in dir, and creates it if needed.
// The name depends on the target alone, so concurrent processes can share it.
func (t toolchain) link(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	hash := sha256.Sum256([]byte(t.GOROOT))
	path := filepath.Join(dir, fmt.Sprintf("goroot-%x", hash[:8]))
	if err := os.Symlink(t.GOROOT, path); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if target, err := os.Readlink(path); err != nil || target != t.GOROOT {
		return "", fmt.Errorf("%s is not a link to %s", path, t.GOROOT)
	}
	return path, nil
}

func (t toolchain) command(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, t.program, args...)
	command.Env = append(os.Environ(), t.env...)
	return command
}

// output runs the go command and returns its standard output. The error
// includes its standard error.
func (t toolchain) output(ctx context.Context, args ...string) ([]byte, error) {
	command := t.command(ctx, args...)
	var stderr bytes.Buffer
	command.Stderr = &stderr
	output, err := command.Output()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], context.Cause(ctx))
	}
	if err != nil {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, stderr.Bytes())
	}
	return output, nil
}

// locate returns the directories of the packages that the sets name, by import
// path.
func (t toolchain) locate(ctx context.Context, sets []Set) (map[string]string, error) {
	var paths []string
	for _, set := range sets {
		for _, edit := range slices.Concat(set.Edits, set.Throughout) {
			paths = append(paths, edit.Package)
		}
		for _, file := range set.Files {
			paths = append(paths, file.Package)
		}
	}
	dirs := map[string]string{}
	if len(paths) == 0 {
		return dirs, nil
	}
	slices.Sort(paths)
	args := append([]string{"list", "-find", "-f", "{{.ImportPath}}\t{{.Dir}}", "--"}, slices.Compact(paths)...)
	output, err := t.output(ctx, args...)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(output)) {
		path, dir, _ := strings.Cut(strings.TrimSpace(line), "\t")
		dirs[path] = dir
	}
	return dirs, nil
}

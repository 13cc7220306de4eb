package overlay

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/run/repo"
)

var (
	// ErrAnchor means that the text to be replaced is missing or ambiguous, as
	// happens with another version of Go or of a module.
	ErrAnchor = errors.New("anchor does not match")
	// ErrToolchain means that a set does not support the Go toolchain. It also
	// matches ErrAnchor, so one check covers every overlay that cannot be applied.
	ErrToolchain error = toolchainError{}
	// ErrConflict means that a set replaces a file that an earlier set changed.
	ErrConflict = errors.New("sets conflict")
)

type toolchainError struct{}

func (toolchainError) Error() string { return "unsupported Go toolchain" }
func (toolchainError) Unwrap() error { return ErrAnchor }

// Overlay is a set of changed source files and the toolchain that compiles them.
// Create one with [New].
type Overlay struct {
	jsonPath  string
	toolchain toolchain
}

// New applies the sets in order and writes the changed files to dir, which must
// exist for as long as the overlay is used. It works with an installed toolchain
// and with one that the go command downloaded.
//
// New runs the go command, so the working directory must be inside the repository.
// It blocks until that command exits or ctx is done. The error matches
// [ErrAnchor] if a set cannot be applied to this toolchain or these sources.
func New(ctx context.Context, dir string, sets ...Set) (Overlay, error) {
	t, err := findToolchain(ctx)
	if err == nil && t.isDownloaded() && slices.ContainsFunc(sets, func(s Set) bool { return s.Versions != nil }) {
		t, err = t.linked(dir)
	}
	if err != nil {
		return Overlay{}, fmt.Errorf("overlay: %w", err)
	}
	jsonPath, err := write(ctx, t, dir, sets)
	return Overlay{jsonPath, t}, err
}

// Go runs a go subcommand such as "build" or "test" with the overlay, in the directory
// of the harness's module. It blocks until the command exits or ctx is done. The error includes
// the compiler's output.
func (o Overlay) Go(ctx context.Context, subcommand string, args ...string) error {
	_, err := o.toolchain.output(ctx, slices.Concat([]string{subcommand, "-overlay", o.jsonPath}, args)...)
	return err
}

// Make is like [New], but returns a path for the -overlay flag of the go command
// on PATH. That command rejects changes to the standard library of a toolchain
// that it downloaded, so use New for those.
func Make(ctx context.Context, dir string, sets ...Set) (jsonPath string, err error) {
	t, err := findToolchain(ctx)
	if err != nil {
		return "", fmt.Errorf("overlay: %w", err)
	}
	return write(ctx, t, dir, sets)
}

// write writes the changed files and the JSON file that lists them to dir.
func write(ctx context.Context, t toolchain, dir string, sets []Set) (jsonPath string, err error) {
	resolved := make([]Set, len(sets))
	for i, set := range sets {
		if resolved[i], err = set.resolve(t); err != nil {
			return "", fmt.Errorf("overlay %s: %w", set.Name, err)
		}
	}
	dirs, err := t.locate(ctx, resolved)
	if err != nil {
		return "", fmt.Errorf("overlay: %w", err)
	}
	changed := &tree{dirs: dirs, contents: map[string]string{}}
	for _, set := range resolved {
		if err := changed.apply(set); err != nil {
			return "", fmt.Errorf("overlay %s (%s): %w", set.Name, t.GOVERSION, err)
		}
	}
	if jsonPath, err = changed.write(dir); err != nil {
		return "", fmt.Errorf("overlay: %w", err)
	}
	return jsonPath, nil
}

// tree holds the source files as the sets have changed them.
type tree struct {
	dirs     map[string]string // package directories, by import path
	contents map[string]string // changed files, by path
}

func (t *tree) apply(set Set) error {
	for _, file := range set.Files {
		path := filepath.Join(t.dirs[file.Package], file.Name)
		if _, changed := t.contents[path]; changed {
			return fmt.Errorf("%w: %s was changed already", ErrConflict, path)
		}
		t.contents[path] = file.Content
	}
	for _, edit := range set.Edits {
		if err := t.edit(edit, 1); err != nil {
			return err
		}
	}
	for _, edit := range set.Throughout {
		if err := t.edit(edit, anywhere); err != nil {
			return err
		}
	}
	return nil
}

// anywhere is the most occurrences that an anchor of Set.Throughout may have.
const anywhere = 1000

// edit replaces every occurrence of the anchor. There must be 1 to most of them.
func (t *tree) edit(edit Edit, most int) error {
	path := filepath.Join(t.dirs[edit.Package], edit.File)
	content, changed := t.contents[path]
	if !changed {
		source, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrAnchor, err)
		}
		content = string(source)
	}
	if n := strings.Count(content, edit.Anchor); n < 1 || n > most {
		return fmt.Errorf("%w: %s contains this text %d times, want 1 to %d:\n%s", ErrAnchor, path, n, most, edit.Anchor)
	}
	t.contents[path] = strings.ReplaceAll(content, edit.Anchor, edit.New)
	return nil
}

// write names each file after the path that it replaces.
func (t *tree) write(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, content := range t.contents {
		name := strings.NewReplacer("/", "-", `\`, "-", ":", "-").Replace(strings.TrimPrefix(path, "/"))
		replace[path] = filepath.Join(dir, name)
		if err := os.WriteFile(replace[path], []byte(content), 0o600); err != nil {
			return "", err
		}
	}
	encoded, err := json.MarshalIndent(map[string]any{"Replace": replace}, "", "\t")
	if err != nil {
		return "", err
	}
	jsonPath := filepath.Join(dir, "overlay.json")
	return jsonPath, os.WriteFile(jsonPath, append(encoded, '\n'), 0o600)
}

// Set is a group of changes that are applied together or not at all.
type Set struct {
	// Name identifies the set in errors.
	Name string
	// Edits change existing files, in this order.
	Edits []Edit
	// Throughout are applied after Edits, to every occurrence of their anchors.
	// Each anchor must occur at least once.
	Throughout []Edit
	// Files are added, or replace existing files.
	Files []File
	// Versions lists the Go versions that the set supports, such as "go1.27",
	// each with the additional changes that it needs. A set that changes the
	// standard library must list them, because matching anchors do not prove that
	// a newer runtime behaves the same. If Versions is nil, any version is accepted.
	Versions map[string]Set
}

// Edit replaces an anchor with other text.
type Edit struct {
	// Package is an import path, and File the name of a file in its directory.
	Package, File string
	// Anchor is text that occurs in the file exactly once, and New replaces it.
	// Prefer a few whole lines, so that the anchor stops matching when the code
	// changes.
	Anchor, New string
}

// after returns the edit that inserts text after the anchor.
func after(pkg, file, anchor, text string) Edit { return Edit{pkg, file, anchor, anchor + text} }

// before returns the edit that inserts text before the anchor.
func before(pkg, file, anchor, text string) Edit { return Edit{pkg, file, anchor, text + anchor} }

//go:embed _source/*.go
var sources embed.FS

// source returns the content of a file that a set adds.
func source(name string) string {
	content, err := sources.ReadFile("_source/" + name)
	if err != nil {
		panic(err)
	}
	return string(content)
}

// File is the whole content of a file.
type File struct {
	// Package is an import path, and Name the name of a file in its directory.
	Package, Name string
	Content       string
}

// supported returns the Versions of a set that needs the same changes in every
// supported version of Go.
func supported() map[string]Set { return map[string]Set{"go1.27": {}} }

// resolve returns the changes of the set for a toolchain.
func (s Set) resolve(t toolchain) (Set, error) {
	if s.Versions == nil {
		return s, nil
	}
	extra, ok := s.Versions[t.language()]
	if !ok {
		return Set{}, fmt.Errorf("%w: the go command is %s, and the overlay supports %s",
			ErrToolchain, t.GOVERSION, strings.Join(slices.Sorted(maps.Keys(s.Versions)), ", "))
	}
	return Set{
		Name:       s.Name,
		Edits:      slices.Concat(s.Edits, extra.Edits),
		Throughout: slices.Concat(s.Throughout, extra.Throughout),
		Files:      slices.Concat(s.Files, extra.Files),
	}, nil
}

// toolchain is a Go installation and the way to run its go command.
type toolchain struct {
	// The fields of "go env -json".
	GOROOT, GOMODCACHE, GOVERSION string

	program string   // the go command
	dir     string   // its working directory
	env     []string // added to the environment of this process
}

// findToolchain describes the toolchain that the go command on PATH selects for
// the harness's module. It may differ from the one that built this program.
func findToolchain(ctx context.Context) (toolchain, error) {
	root, err := repo.Root()
	if err != nil {
		return toolchain{}, err
	}
	// Only the harness's module can resolve the packages of both modules.
	t := toolchain{program: "go", dir: filepath.Join(root, repo.Harness)}
	output, err := t.output(ctx, "env", "-json", "GOROOT", "GOMODCACHE", "GOVERSION")
	if err != nil {
		return toolchain{}, err
	}
	if err := json.Unmarshal(output, &t); err != nil {
		return toolchain{}, fmt.Errorf("go env: %w", err)
	}
	return t, nil
}

// language returns the language version, such as "go1.27". It is empty for a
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

// output runs the go command and returns its standard output. The error
// includes its standard error.
func (t toolchain) output(ctx context.Context, args ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, t.program, args...)
	command.Dir = t.dir
	command.Env = append(command.Environ(), t.env...)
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

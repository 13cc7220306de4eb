package overlay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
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
// New runs the go command, so the working directory must be inside the module.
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

// Go runs a go subcommand such as "build" or "test" with the overlay. It blocks
// until the command exits or ctx is done. The error includes the compiler's output.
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
	// Versions lists the Go versions that the set supports, such as "go1.26",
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

// File is the whole content of a file.
type File struct {
	// Package is an import path, and Name the name of a file in its directory.
	Package, Name string
	Content       string
}

// supported returns the Versions of a set that needs the same changes in every
// supported version of Go.
func supported() map[string]Set { return map[string]Set{"go1.26": {}, "go1.27": {}} }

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

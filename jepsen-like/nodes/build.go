package nodes

import (
	"archive/zip"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/overlay"
)

const nodePackage = "example.com/gstate/cmd/node"

// Program is a compiled node binary.
type Program struct {
	// Path is the path of the binary.
	Path string
	// NoClocks is the reason why clock faults cannot be injected into the binary,
	// or nil if they can.
	NoClocks error
}

// Build compiles cmd/node into dir, with the changes applied as an overlay. The
// working directory must be inside the module. Build blocks until the go command
// exits or ctx is done. The error includes the compiler's output.
//
// If the clock overlay does not support the toolchain, Build compiles without it
// and sets Program.NoClocks.
func Build(ctx context.Context, dir string, changes ...overlay.Set) (Program, error) {
	program := Program{Path: filepath.Join(dir, "node")}
	changed, err := program.change(ctx, dir, changes)
	if err != nil {
		return Program{}, err
	}
	if err := changed.Go(ctx, "build", "-o", program.Path, nodePackage); err != nil {
		return Program{}, fmt.Errorf("building %s: %w", nodePackage, err)
	}
	return program, nil
}

// BuildCommit compiles cmd/node at a commit into dir, and returns the binary's path. The working
// directory must be inside a git repository that has the commit. It blocks until git and the go
// command exit or ctx is done.
func BuildCommit(ctx context.Context, dir, commit string) (path string, err error) {
	sources, packed := filepath.Join(dir, "other"), filepath.Join(dir, "other.zip")
	root, err := output(ctx, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", fmt.Errorf("the sources are not in a git repository: %w", err)
	}
	if _, err := output(ctx, "git", "-C", root, "archive", "--format=zip", "--output", packed, commit); err != nil {
		return "", fmt.Errorf("the git repository has no commit %q: %w", commit, err)
	}
	files, err := zip.OpenReader(packed)
	if err != nil {
		return "", err
	}
	if err := errors.Join(os.CopyFS(sources, files), files.Close()); err != nil {
		return "", err
	}
	path = filepath.Join(dir, "other-node")
	_, err = output(ctx, "go", "build", "-C", sources, "-o", path, nodePackage)
	return path, errors.Join(err, os.RemoveAll(sources), os.Remove(packed))
}

// output returns a command's output. The error includes its error output.
func output(ctx context.Context, name string, arguments ...string) (string, error) {
	printed, err := exec.CommandContext(ctx, name, arguments...).Output()
	if ctx.Err() != nil {
		return "", fmt.Errorf("%s %s: %w", name, arguments[0], context.Cause(ctx))
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s %s: %w\n%s", name, arguments[0], err, exit.Stderr)
	}
	return strings.TrimSpace(string(printed)), err
}

// change returns an overlay of the changes, and of the clocks if possible.
func (p *Program) change(ctx context.Context, dir string, changes []overlay.Set) (overlay.Overlay, error) {
	changed, err := overlay.New(ctx, dir, append(slices.Clip(changes), overlay.Clocks())...)
	if errors.Is(err, overlay.ErrAnchor) {
		p.NoClocks = err
		return overlay.New(ctx, dir, changes...)
	}
	return changed, err
}

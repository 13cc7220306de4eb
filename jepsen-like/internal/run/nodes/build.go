package nodes

import (
	"archive/zip"
	"bytes"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/run/repo"
	"example.com/gstate/jepsen-like/overlay"
)

const (
	module      = "example.com/gstate"
	nodePackage = module + "/cmd/node"
)

// Program is a compiled node binary.
type Program struct {
	// Path is the path of the binary.
	Path string
	// NoClocks is the reason why clock faults cannot be injected into the binary,
	// or nil if they can.
	NoClocks error
}

// Build compiles cmd/node into dir, with the changes applied as an overlay. The
// working directory must be inside the repository. Build blocks until the go command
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
	path = filepath.Join(dir, "other-node")
	return path, inCommit(ctx, dir, commit, func(sources string) error {
		_, err := output(ctx, "go", "build", "-C", sources, "-trimpath", "-o", path, "./cmd/node") // the commit may have another module path
		return err
	})
}

// BuildClient compiles a main package of the harness into dir, and returns the binary's path. source
// is the package's directory, from the repository's root. If commit is not empty, the package and the harness's
// packages that it imports are compiled against the library at that commit, with the build tag
// othercommit. BuildClient blocks like [BuildCommit].
func BuildClient(ctx context.Context, dir, source, commit string) (path string, err error) {
	root, err := repo.Root()
	if err != nil {
		return "", err
	}
	if commit == "" {
		path = filepath.Join(dir, filepath.Base(source))
		_, err = output(ctx, "go", "build", "-C", filepath.Join(root, source), "-o", path, ".")
		return path, err
	}
	imported, err := output(ctx, "go", "list", "-C", filepath.Join(root, source), "-deps", ".")
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "other-"+filepath.Base(source))
	return path, inCommit(ctx, dir, commit, func(sources string) error {
		// Without the commit's own harness, the copies belong to the library's module in every release.
		if err := os.RemoveAll(filepath.Join(sources, repo.Harness)); err != nil {
			return err
		}
		former, err := output(ctx, "go", "list", "-C", sources, "-m")
		if err != nil {
			return err
		}
		for name := range strings.FieldsSeq(imported) {
			relative := strings.TrimPrefix(name, module+"/")
			if strings.HasPrefix(relative, repo.Harness+"/") {
				if err := copyPackage(filepath.Join(sources, relative), filepath.Join(root, relative), former); err != nil {
					return err
				}
			}
		}
		_, err = output(ctx, "go", "build", "-C", filepath.Join(sources, source), "-trimpath", "-tags", "othercommit", "-o", path, ".")
		return err
	})
}

// copyPackage copies the package in the directory from to target, which is in a module with the path former.
func copyPackage(target, from, former string) error {
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	current, _ := fs.Glob(os.DirFS(from), "*.go") // the pattern is valid
	for _, name := range current {
		text, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		// A release keeps the module path that it was made with.
		text = bytes.ReplaceAll(text, []byte(`"`+module+"/"), []byte(`"`+former+"/"))
		if err := os.WriteFile(filepath.Join(target, name), text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// inCommit unpacks a commit below dir, and calls use with the root of that copy.
// The copy has a new path each time, so a build needs -trimpath to find the commit in the build cache.
func inCommit(ctx context.Context, dir, commit string, use func(sources string) error) error {
	sources, packed := filepath.Join(dir, "other"), filepath.Join(dir, "other.zip")
	root, err := output(ctx, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return fmt.Errorf("the sources are not in a git repository: %w", err)
	}
	if _, err := output(ctx, "git", "-C", root, "archive", "--format=zip", "--output", packed, commit); err != nil {
		return fmt.Errorf("the git repository has no commit %q: %w", commit, err)
	}
	files, err := zip.OpenReader(packed)
	if err != nil {
		return err
	}
	if err := errors.Join(os.CopyFS(sources, files), files.Close()); err != nil {
		return err
	}
	return errors.Join(use(sources), os.RemoveAll(sources), os.Remove(packed))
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

// Versions returns the versions in a binary from [Build]: Go, Raft and bbolt, and the commit if the
// sources are in a git repository.
func Versions(ctx context.Context, binary string) (map[string]string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return nil, fmt.Errorf("versions of %s: %w", binary, err)
	}
	versions := map[string]string{"go": info.GoVersion}
	// The go command records no commit for a program outside the main module.
	revision, revisionErr := output(ctx, "git", "rev-parse", "HEAD")
	changes, changesErr := output(ctx, "git", "status", "--porcelain")
	if revisionErr == nil && changesErr == nil {
		versions["revision"], versions["modified"] = revision, strconv.FormatBool(changes != "")
	}
	for _, module := range info.Deps {
		if strings.Contains(module.Path, "raft") || strings.Contains(module.Path, "bbolt") {
			versions[module.Path] = module.Version
		}
	}
	return versions, nil
}

// ReadBackup verifies a backup with the node binary, and returns its revision and its content as
// JSON. The error includes the binary's error output.
func (c *Cluster) ReadBackup(ctx context.Context, backup []byte) (revision uint64, root json.RawMessage, err error) {
	printed, err := c.tool(ctx, backup, "verify", "--json", "-")
	if err != nil {
		return 0, nil, err
	}
	var about struct {
		Revision uint64 `json:"revision"`
	}
	if err := json.Unmarshal(printed, &about); err != nil {
		return 0, nil, fmt.Errorf("unexpected output of node verify %q: %w", printed, err)
	}
	root, err = c.tool(ctx, backup, "export", "--include-temporary", "--from", "-", "-", "--keep-gaps")
	return about.Revision, root, err
}

// tool runs a command of the node binary with the given input, and returns its output.
func (c *Cluster) tool(ctx context.Context, input []byte, arguments ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, c.config.Program.Path, arguments...)
	command.Stdin = bytes.NewReader(input)
	output, err := command.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("node %s: %w: %s", arguments[0], err, exit.Stderr)
	}
	return output, err
}

package commands

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/fsync"
)

// maxLinks is how many symbolic links an output name may pass through, as on Linux.
const maxLinks = 40

// writeFile has write produce the content of the named output.
//
// A regular file is replaced atomically and gets the given mode, so an interrupted
// command leaves what was there before. Symbolic links are followed and stay. A pipe,
// a device or an inherited descriptor is written to directly, and so is stdout if
// isStdout(name).
func writeFile(ctx context.Context, name string, mode fs.FileMode, stdout io.Writer, write func(io.Writer) error) error {
	if isStdout(name) {
		return write(stdout)
	}
	target, stream, err := resolveOutput(name)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, cli.WithoutPath(err))
	case stream:
		return writeStream(ctx, name, write)
	}
	return replaceFile(target, mode, write)
}

func writing(text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	}
}

// isStdout reports whether name is - or another name of the standard output, such as
// /dev/stdout. The command must then print nothing else there.
func isStdout(name string) bool {
	if name == "-" {
		return true
	}
	named, err := os.Stat(name)
	stdout, stdoutErr := os.Stdout.Stat()
	return err == nil && stdoutErr == nil && os.SameFile(named, stdout)
}

// resolveOutput follows symbolic links to the file that name stands for, which need
// not exist. If stream is true, the output cannot be replaced, only written to.
func resolveOutput(name string) (target string, stream bool, err error) {
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return "", false, errors.New("is a directory: give the name of a file")
	} else if err == nil && !info.Mode().IsRegular() {
		return name, true, nil
	}
	for range maxLinks {
		// Split does not clean the name: ".." after a link must be resolved, not dropped.
		dir, base := filepath.Split(name)
		if dir, err = filepath.EvalSymlinks(dir + "."); err != nil {
			return "", false, err
		}
		name = filepath.Join(dir, base)
		if dir == "/dev/fd" || strings.HasPrefix(dir, "/proc/") && filepath.Base(dir) == "fd" {
			return name, true, nil
		}
		link, err := os.Readlink(name)
		if err != nil {
			return name, false, nil
		}
		if name = link; !filepath.IsAbs(link) {
			name = dir + string(filepath.Separator) + link
		}
	}
	return "", false, errors.New("too many levels of symbolic links")
}

// writeStream writes to a pipe, a device or an inherited descriptor.
func writeStream(ctx context.Context, name string, write func(io.Writer) error) error {
	// Opening a FIFO blocks until it has a reader.
	file, err := interruptible(ctx, func() (*os.File, error) { return os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0) })
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.Close() })() // ends a blocked write
	return errors.Join(write(file), file.Close())
}

// interruptible returns the result of a system call that cannot be canceled, or the
// cause of ctx. In that case the call's goroutine ends with the process.
func interruptible[T any](ctx context.Context, call func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

// replaceFile writes a temporary file, and renames it once it is on disk.
func replaceFile(name string, mode fs.FileMode, write func(io.Writer) error) error {
	file, err := os.CreateTemp(filepath.Dir(name), ".gstate-*")
	if err != nil {
		return fmt.Errorf("%s: %w", name, cli.WithoutPath(err))
	}
	_ = file.Chmod(mode) // some file systems have no modes
	err = fsync.Replace(name, file, write)
	rename, ok := errors.AsType[*os.LinkError](err)
	if ok && errors.Is(rename, syscall.EBUSY) {
		return &cli.HintedError{
			Err:  fmt.Errorf("%s is a mount point, which cannot be replaced atomically", name),
			Hint: "mount its directory instead, or write to - and redirect the output",
		}
	}
	return err
}

// readFile returns all of a file, or of stdin for the name -.
func readFile(name string, stdin io.Reader) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(stdin)
	}
	return os.ReadFile(name)
}

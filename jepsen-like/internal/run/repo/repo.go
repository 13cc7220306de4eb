// Package repo finds the sources that the harness compiles.
package repo

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Harness is the directory of the harness's module, relative to the repository's root.
const Harness = "jepsen-like"

// ErrOutside means that the working directory is not in a copy of gstate's sources.
var ErrOutside = errors.New("the harness compiles the code that it tests, so run it inside gstate's repository")

// Root returns the absolute path of the repository that contains the working directory, which is also the
// directory of the library's module. It does not need git. The error matches [ErrOutside] if there is none.
func Root() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := start; ; dir = filepath.Dir(dir) {
		_, err := os.Stat(filepath.Join(dir, Harness, "go.mod"))
		if err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", fmt.Errorf("%w, and not in %s", ErrOutside, start)
		}
	}
}

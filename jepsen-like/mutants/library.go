package mutants

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/overlay"
)

// ownTestLimit limits a library test. They use virtual time and take about 1 s, but one loops
// forever with its bug.
const ownTestLimit = time.Minute

// OwnTestFails runs the library test that the patch names, with the patch applied, and reports
// whether it fails. dir receives the build's files. The working directory must be inside the
// module.
func (p Patch) OwnTestFails(ctx context.Context, dir string) (bool, error) {
	pkg, name, _ := strings.Cut(p.Test, ".")
	changed, err := overlay.Make(ctx, dir, p.Set)
	if err != nil {
		return false, err
	}
	binary := filepath.Join(dir, "own.test")
	output, err := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", changed, "-o", binary, module+pkg).CombinedOutput()
	if err != nil {
		return false, fmt.Errorf("building the tests of %s: %w\n%s", pkg, err, output)
	}
	limited, cancel := context.WithTimeout(ctx, ownTestLimit)
	defer cancel()
	test := exec.CommandContext(limited, binary, "-test.run", "^"+name+"$")
	test.Dir = dir
	err = test.Run()
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
		return false, fmt.Errorf("running %s: %w", p.Test, err)
	}
	return err != nil, nil
}

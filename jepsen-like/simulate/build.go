package simulate

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/overlay"
	"example.com/gstate/jepsen-like/overlay/seeded"
)

// simPackage is the package whose tests perform the runs.
const simPackage = "example.com/gstate/jepsen-like/sim"

// Program is a compiled simulation. It is safe for concurrent use. Create one with Build.
type Program struct {
	// Path is the executable, and Dir the directory for its files.
	Path, Dir string
	// Repeats is set if runs are deterministic. Otherwise WhyNot gives the reason.
	Repeats bool
	WhyNot  error
	// Environment is the environment of the processes.
	Environment []string
	// Limit is the timeout of a run, in real time.
	Limit time.Duration
	// Traces, if not empty, is the directory that receives each run's trace.
	Traces string
	// Keep, if not empty, is the directory that receives the history and report of each failed
	// service run.
	Keep string
	// Extra are additional flags for all processes.
	Extra []string
	// runs numbers the runs' directories.
	runs *atomic.Int64
}

// Build compiles the simulation into dir, with the changes applied as an overlay.
// The directory must exist for as long as the program is used, and the working
// directory must be inside the module. Build blocks until the go command exits or
// ctx is done. The error includes the compiler's output.
//
// If the runtime overlay does not support the toolchain, Build compiles without
// it and sets Program.WhyNot. Runs of such a program are not deterministic, and
// have no disk, file or clock faults.
func Build(ctx context.Context, dir string, changes ...overlay.Set) (Program, error) {
	p := Program{Path: filepath.Join(dir, "sim.test"), Dir: dir, Limit: time.Hour, runs: new(atomic.Int64)}
	changed, err := p.change(ctx, changes)
	if err == nil {
		err = changed.Go(ctx, "test", "-c", "-vet=off", "-o", p.Path, simPackage)
	}
	if err != nil {
		return Program{}, fmt.Errorf("building the simulation: %w", err)
	}
	return p, nil
}

// change returns an overlay of the changes, and of the runtime if possible.
func (p *Program) change(ctx context.Context, changes []overlay.Set) (overlay.Overlay, error) {
	changed, err := overlay.New(ctx, p.Dir, append(slices.Clip(changes), overlay.Seeded(), overlay.Disks(), overlay.LocalClocks())...)
	if errors.Is(err, overlay.ErrAnchor) {
		p.WhyNot = err
		return overlay.New(ctx, p.Dir, changes...)
	}
	p.Repeats, p.Environment = true, seeded.Environment()
	p.Extra = []string{"-folder", "stores"}
	return changed, err
}

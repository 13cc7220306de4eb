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

// simPackage has the runs.
const simPackage = "example.com/gstate/jepsen-like/sim"

// Program makes runs. Make one with Build.
type Program struct {
	// Path is that of the executable, and Dir the folder for what it leaves behind.
	Path, Dir string
	// Repeats says that a run is the same each time. Else WhyNot says why not.
	Repeats bool
	WhyNot  error
	// Environment is what processes need beside what there is.
	Environment []string
	// Limit is how long a run may take, in real time.
	Limit time.Duration
	// Traces is the folder in which what each run records is kept; empty: nobody
	// wants it.
	Traces string
	// Keep is the folder in which failed runs are kept that real processes could have
	// made, as theirs are; empty: nobody wants them.
	Keep string
	// Extra are further flags of all processes.
	Extra []string
	// runs counts the runs: each has a folder of its own.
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

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"example.com/gstate/jepsen-like/internal/mutants"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/table"
	"example.com/gstate/jepsen-like/overlay"
)

// rowRuns builds programs for the rows of the run-queue command.
type rowRuns struct{}

// Build compiles the program of the rows' instances.
func (rowRuns) Build(ctx context.Context, dir string, changes ...overlay.Set) (mutants.Program, error) {
	if err := runqueue.Supported(); err != nil {
		return nil, fmt.Errorf("run-queue: %w", err)
	}
	changed, err := overlay.New(ctx, dir, changes...)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "instance")
	return rowProgram{path}, changed.Go(ctx, "build", "-o", path, "example.com/gstate/"+table.InstanceDir)
}

type rowProgram struct{ path string }

// Run runs the row that the patch names as its workload. Rows have no seed.
func (p rowProgram) Run(ctx context.Context, patch mutants.Patch, _ uint64) (run mutants.Run, err error) {
	rows, err := table.Select([]string{patch.Workload})
	if err != nil {
		return run, err
	}
	dir, err := os.MkdirTemp(filepath.Dir(p.path), "row-")
	if err != nil {
		return run, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	result, err := rows[0].Run(ctx, p.path, filepath.Join(dir, patch.Workload), table.MinTime)
	for _, violation := range result.Violations {
		rule, _, _ := strings.Cut(violation, ":")
		run.Rules = append(run.Rules, rule)
	}
	run.Finding = strings.Join(result.Violations, "; ")
	run.Command = fmt.Sprintf("go -C jepsen-like run . run-queue -rows %s -time %v", patch.Workload, table.MinTime)
	return run, err
}

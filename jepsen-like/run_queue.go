package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/table"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/scratch"
)

// runTable runs the scenarios of overloaded processes, and prints a line of figures for each.
func runTable(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := newFlags("jepsen-like run-queue", stderr)
	names := flags.String("rows", "all", "comma-separated rows, or all: "+strings.Join(table.Names(), ", "))
	duration := flags.Duration("time", 35*time.Second, "how long the load of each row lasts")
	parallel := flags.Int("parallel", 4, "how many rows run side by side; a row whose load uses CPU time always runs alone")
	commit := flags.String("commit", "", "test the library at this `commit`, 5bf3641a or later, instead of the working tree; omits the rows that use Admit")
	keep := flags.Bool("keep", false, "keep the histories, data and logs even if all rows pass")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	rows, unknown := table.Select(strings.Split(*names, ","))
	if *commit != "" && *names == "all" {
		rows = slices.DeleteFunc(rows, table.Row.UsesAdmit)
	}
	err := checkFlags(flags, func(p *problems) {
		p.addIf(*commit != "" && slices.ContainsFunc(rows, table.Row.UsesAdmit), "-commit cannot run the rows that use Admit")
		p.addIf(unknown != nil, "-rows: %w", unknown)
		p.addIf(*duration < table.MinTime, "-time is %v, want at least %v", *duration, table.MinTime)
		p.addIf(*parallel < 1, "-parallel is %d, want 1 or more", *parallel)
	})
	if err != nil {
		return flagStatus(err)
	}
	if err := runqueue.Supported(); err != nil {
		return fail(stderr, fmt.Errorf("run-queue: %w", err))
	}
	dir, err := scratch.Make("", "jepsen-like-run-queue-")
	if err != nil {
		return fail(stderr, err)
	}
	program, err := nodes.BuildClient(ctx, dir.Path(), table.InstanceDir, *commit)
	if err != nil {
		return fail(stderr, errors.Join(err, dir.Remove()))
	}
	fmt.Fprintln(stdout, table.Header())
	status := runRows(ctx, rows, *parallel, stdout, func(i int) (table.Result, error) {
		return rows[i].Run(ctx, program, filepath.Join(dir.Path(), fmt.Sprint(i+1, "-", rows[i].Name)), *duration)
	})
	if ctx.Err() != nil {
		return fail(stderr, errors.Join(fmt.Errorf("interrupted: %w", context.Cause(ctx)), dir.Remove()))
	}
	cleanUp := dir.Remove
	if *keep || status != exitPass {
		fmt.Fprintln(stdout, "histories, data and logs:", dir.Path())
		cleanUp = dir.Keep
	}
	if err := cleanUp(); err != nil {
		return fail(stderr, err)
	}
	fmt.Fprintln(stdout, [...]string{exitPass: "PASS", exitViolation: "FAIL", exitVoid: "INCONCLUSIVE", exitBroken: "BROKEN"}[status])
	return status
}

// runRows calls run with the index of each row, for up to parallel rows at a time. It prints the results and returns the worst status.
func runRows(ctx context.Context, rows []table.Row, parallel int, out io.Writer, run func(i int) (table.Result, error)) (worst int) {
	var running sync.WaitGroup
	var mu sync.Mutex // guards out and worst
	slots := make(chan struct{}, parallel)
	for i, row := range rows {
		if row.Alone {
			running.Wait()
		}
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			result, err := run(i)
			status, text := exitPass, result.String()
			switch {
			case err != nil:
				status, text = exitBroken, fmt.Sprintf("%s: BROKEN: %v", row.Name, err)
			case len(result.Violations) > 0:
				status = exitViolation
			case len(result.Undecided) > 0:
				status = exitVoid
			}
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprintln(out, text)
			if severity[status] > severity[worst] {
				worst = status
			}
		})
		if row.Alone {
			running.Wait()
		}
	}
	running.Wait()
	return worst
}

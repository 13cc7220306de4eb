package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cluster/bench/system"
)

// TestMain lets the test binary run a node, as the program does.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == nodeCommand {
		if err := serveNode(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// TestEverySystemIsMeasured runs the short experiments.
func TestEverySystemIsMeasured(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for name := range system.All() {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "results")
			var out bytes.Buffer
			args := "-rounds 1 -time 200ms -writers 3 -experiments writes,reads,fan-out -systems " + name + " -out " + dir
			if err := run(t.Context(), strings.Fields(args), &out); err != nil {
				t.Fatalf("%v\n%s", err, out.String())
			}
			r, err := load(filepath.Join(dir, resultsName))
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range []string{"writes, 3 writers", "linearizable reads, 256 readers", "local reads, 1 reader", "1,000 watchers have the event, p50"} {
				if !strings.Contains(out.String(), want) {
					t.Errorf("%q was not measured:\n%s", want, out.String())
				}
			}
			for _, s := range r.Series {
				if value, known := s.median(name); !known || value <= 0 {
					t.Errorf("%s is %v", s.Name, value)
				}
			}
		})
	}
	if left, err := os.ReadDir(os.Getenv("TMPDIR")); err != nil || len(left) > 0 {
		t.Errorf("a fleet leaves %v, %v", left, err)
	}
}

// bench runs the program for one short round, and returns its results.
func bench(t *testing.T, args ...string) results {
	t.Helper()
	t.Setenv("TMPDIR", t.TempDir())
	dir := t.TempDir()
	var out bytes.Buffer
	if err := run(t.Context(), append([]string{"-rounds", "1", "-time", "200ms", "-out", dir}, args...), &out); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	r, err := load(filepath.Join(dir, resultsName))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// figure returns the median of a figure, or 0 if it was not measured.
func (r results) figure(name, system string) float64 {
	for _, s := range r.Series {
		if value, known := s.median(system); known && s.Name == name {
			return value
		}
	}
	return 0
}

func TestExperimentThatABuildLacksIsSkipped(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	future := func(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
		return []Figure{{Name: "future"}}, f.call(ctx, 0, "Future", struct{}{}, new(struct{}))
	}
	p := plan{systems: []string{"gstate"}, rounds: 1, experiments: []experiment{{name: "future", run: future}}}
	var out bytes.Buffer
	if r, err := p.measure(t.Context(), launch, &out); err != nil || len(r.Series) > 0 || !strings.Contains(out.String(), "skipped") {
		t.Errorf("got %v, %v\n%s", r, err, out.String())
	}
}

func TestEveryNodeWritesProfiles(t *testing.T) {
	dir := t.TempDir()
	bench(t, "-systems", "gstate", "-experiments", "writes", "-writers", "2", "-places", "follower", "-profiles", dir, "-trace")
	for _, extension := range []string{"cpu.pprof", "allocs.pprof", "allocs-base.pprof", "trace"} {
		files, _ := filepath.Glob(filepath.Join(dir, "gstate", "writes-round1", "01-writes-2-on-follower.n*."+extension))
		if len(files) != nodes {
			t.Errorf("%s files: %q, want %d", extension, files, nodes)
		}
		for _, file := range files {
			if data, err := os.ReadFile(file); len(data) == 0 {
				t.Errorf("%s is empty: %v", file, err)
			}
		}
	}
}

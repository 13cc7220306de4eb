package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strings"
)

// profiler says where the nodes of a fleet write their profiles.
type profiler struct {
	dir   string
	trace bool
	// loads counts the profiled loads, to give each its own files.
	loads int
}

// fileName turns the name of a system or an experiment into one path element.
var fileName = strings.NewReplacer("/", "_", " ", "-").Replace

// startProfiles starts profiling on all nodes, including those without clients, and returns a function
// that stops it. It does nothing without a profiler, or for a build that cannot profile.
func (f *fleet) startProfiles(ctx context.Context, numbers []int, load Load) (stop func() error, err error) {
	var started []int
	stop = func() (err error) {
		for _, number := range started {
			err = errors.Join(err, f.call(ctx, number, "StopProfile", struct{}{}, new(struct{})))
		}
		return err
	}
	if f.profiler == nil {
		return stop, nil
	}
	leader, err := f.leader(ctx)
	if err != nil {
		return nil, err
	}
	// The nodes may have another working directory.
	dir, err := filepath.Abs(f.profiler.dir)
	if err != nil {
		return nil, err
	}
	role := func(number int) string {
		if number == leader {
			return "leader"
		}
		return "follower"
	}
	place := "all"
	if len(numbers) == 1 {
		place = role(numbers[0])
	}
	f.profiler.loads++
	for number := range nodes {
		name := fmt.Sprintf("%02d-%s-%d-on-%s.n%d-%s", f.profiler.loads, load.Kind, load.Clients, place, number, role(number))
		err := f.call(ctx, number, "StartProfile", Profile{Prefix: filepath.Join(dir, name), Trace: f.profiler.trace}, new(struct{}))
		if errors.Is(err, errOldBuild) {
			break
		}
		if err != nil {
			return nil, errors.Join(err, stop())
		}
		started = append(started, number)
	}
	return stop, nil
}

// profiled calls work, and profiles the given processes meanwhile if that was requested.
func (f *fleet) profiled(ctx context.Context, name string, numbers []int, work func() error) (err error) {
	if f.profiler == nil {
		return work()
	}
	dir, err := filepath.Abs(f.profiler.dir)
	if err != nil {
		return err
	}
	for _, number := range numbers {
		profile := Profile{Prefix: filepath.Join(dir, fmt.Sprintf("%s.n%d", name, number)), Trace: f.profiler.trace}
		if err := f.call(ctx, number, "StartProfile", profile, new(struct{})); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, f.call(ctx, number, "StopProfile", struct{}{}, new(struct{}))) }()
	}
	return work()
}

// Profile is a request to profile a node.
type Profile struct {
	// Prefix is the path of the files, without their extensions.
	Prefix string
	// Trace adds an execution trace.
	Trace bool
}

// StartProfile profiles the process until StopProfile. Allocation profiles are cumulative, so it writes
// one now, as the base of the one that StopProfile writes.
func (w *Worker) StartProfile(p Profile, _ *struct{}) error {
	if err := os.MkdirAll(filepath.Dir(p.Prefix), 0o755); err != nil {
		return err
	}
	if err := writeAllocations(p.Prefix + ".allocs-base.pprof"); err != nil {
		return err
	}
	stopCPU, err := record(p.Prefix+".cpu.pprof", pprof.StartCPUProfile, pprof.StopCPUProfile)
	if err != nil {
		return err
	}
	stopTrace := func() error { return nil }
	if p.Trace {
		if stopTrace, err = record(p.Prefix+".trace", trace.Start, trace.Stop); err != nil {
			return errors.Join(err, stopCPU())
		}
	}
	w.stopProfile = func() error { return errors.Join(stopTrace(), stopCPU(), writeAllocations(p.Prefix+".allocs.pprof")) }
	return nil
}

// StopProfile completes the files of StartProfile.
func (w *Worker) StopProfile(struct{}, *struct{}) error {
	stop := w.stopProfile
	if stop == nil {
		return errors.New("no profile is running")
	}
	w.stopProfile = nil
	return stop()
}

// record starts a recording into a new file, and returns a function that stops it and closes the file.
func record(path string, start func(io.Writer) error, stop func()) (func() error, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := start(file); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return func() error {
		stop()
		return file.Close()
	}, nil
}

func writeAllocations(path string) error {
	runtime.GC() // the profile includes only allocations before the last collection
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(pprof.Lookup("allocs").WriteTo(file, 0), file.Close())
}

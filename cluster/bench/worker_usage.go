package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// Usage collects garbage, and then returns the resource usage of the process.
func (w *Worker) Usage(_ struct{}, usage *Usage) (err error) {
	debug.FreeOSMemory()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	usage.Heap, usage.Stacks, usage.Goroutines = memory.HeapAlloc, memory.StackInuse, runtime.NumGoroutine()
	if w.member != nil {
		usage.Term = w.member.Term()
	}
	if usage.Resident, err = residentBytes(os.Getpid()); err != nil {
		return err
	}
	return w.CPUTime(struct{}{}, &usage.Processor)
}

// CPUTime returns the CPU time that the process has used. Unlike Usage, it adds no garbage collection.
func (w *Worker) CPUTime(_ struct{}, total *time.Duration) error {
	var used syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	*total = time.Duration(used.Utime.Nano() + used.Stime.Nano())
	return err
}

// residentBytes returns the resident memory of a process.
func residentBytes(pid int) (uint64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, err
	}
	var size, resident uint64
	_, err = fmt.Fscan(bytes.NewReader(text), &size, &resident)
	return resident * uint64(os.Getpagesize()), err
}

// Fill writes each item of a range once.
func (w *Worker) Fill(fill Fill, _ *struct{}) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), 10*readyTimeout, fmt.Errorf("%d items were not written in time", fill.To-fill.From))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	value := strings.Repeat("v", fill.Bytes)
	var next atomic.Int64
	next.Store(int64(fill.From))
	var clients sync.WaitGroup
	for range fill.Clients {
		clients.Go(func() {
			for number := int(next.Add(1)) - 1; number < fill.To && ctx.Err() == nil; number = int(next.Add(1)) - 1 {
				var err error
				if fill.Bytes == 0 {
					err = system.WriteRecord(ctx, w.member, keyOf(number), number)
				} else {
					err = w.member.Write(ctx, keyOf(number), value)
				}
				if err != nil {
					fail(err)
				}
			}
		})
	}
	clients.Wait()
	return context.Cause(ctx)
}

// Await blocks until the node's local state has a key.
func (w *Worker) Await(key string, _ *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	for {
		value, err := w.member.Local(ctx, key)
		if err == nil && value != "" {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for key %q: %w", key, ctx.Err())
		case <-time.After(time.Millisecond):
		}
	}
}

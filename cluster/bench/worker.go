package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/rpc"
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

// nodeCommand is the argument that makes this program run a node.
const nodeCommand = "node"

// serveNode serves a [Worker] on standard input and output until the input closes.
func serveNode() error {
	server := rpc.NewServer()
	if err := server.Register(new(Worker)); err != nil {
		return err
	}
	input := &eofReader{Reader: os.Stdin, ended: make(chan struct{})}
	go server.ServeConn(pipe{input, os.Stdout})
	// The parent is gone once the input closes, so calls in progress are abandoned.
	<-input.ended
	return nil
}

// eofReader closes ended when a read fails.
type eofReader struct {
	io.Reader
	ended chan struct{}
}

func (r *eofReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil {
		close(r.ended)
	}
	return n, err
}

// Worker is the net/rpc service of a node's process. The parent may be a newer build, so the names of its
// methods, and of the fields of their arguments and replies, must not change.
type Worker struct {
	// member is nil in the process of a mirror. watcher is the member or the mirror.
	member  system.Member
	watcher system.Watcher
	events  *eventLog
	// workloads are the operations that Prepare has set up, by name.
	workloads map[string]operation
	// stopProfile ends the running profile, and is nil if there is none.
	stopProfile func() error
	// agents is set by StartAgents, and stopAppWrites by StartAppWrites.
	agents        []*agent
	stopAppWrites func() error
}

// NodeSpec names a system and one of its nodes; see [system.Node].
type NodeSpec struct {
	System             string
	Number             int
	Addresses, Clients []string
	Dir                string
	// Listen is set for OpenProxied; see [system.Node].
	Listen string
}

// Open opens the node.
func (w *Worker) Open(p NodeSpec, _ *struct{}) (err error) {
	open, known := system.All()[p.System]
	if !known {
		return fmt.Errorf("unknown system %q", p.System)
	}
	w.member, err = open(system.Node{Number: p.Number, Addresses: p.Addresses, Clients: p.Clients, Listen: p.Listen, Dir: p.Dir})
	w.watcher = w.member
	return err
}

// OpenProxied is Open under a name that a build without NodeSpec.Listen rejects, instead of ignoring that field.
func (w *Worker) OpenProxied(p NodeSpec, reply *struct{}) error { return w.Open(p, reply) }

// Opened describes a mirror that has just become ready.
type Opened struct {
	Took  time.Duration
	Items int
}

// OpenMirror opens a mirror, which runs until the process exits.
func (w *Worker) OpenMirror(p NodeSpec, opened *Opened) error {
	open, known := system.Mirrors()[p.System]
	if !known {
		return fmt.Errorf("system %q has no mirrors", p.System)
	}
	began := time.Now()
	mirror, err := open(context.Background(), system.Node{Addresses: p.Addresses, Clients: p.Clients})
	if err != nil {
		return err
	}
	w.watcher, *opened = mirror, Opened{Took: time.Since(began), Items: mirror.Len()}
	return nil
}

// readyPollInterval separates two checks of a node that is not ready yet.
const readyPollInterval = 20 * time.Millisecond

// settledKey is the key that Settle writes.
const settledKey = "settled"

// Settle blocks until the node is ready: it has applied an acknowledged write.
func (w *Worker) Settle(struct{}, *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	const key, value = settledKey, "yes"
	for {
		err := w.member.Write(ctx, key, value)
		if errors.Is(err, system.ErrNotLeader) {
			err = nil
		}
		if got, _ := w.member.Local(ctx, key); err == nil && got == value {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(readyPollInterval):
		}
	}
}

// Close shuts the node down gracefully.
func (w *Worker) Close(struct{}, *struct{}) error { return w.member.Close() }

// Leads reports whether the node is the leader.
func (w *Worker) Leads(_ struct{}, leads *bool) error {
	*leads = w.member.Leads()
	return nil
}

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
	value := strings.Repeat("v", fill.Bytes)
	return fill.each(func(ctx context.Context, number int) error {
		if fill.Bytes == 0 {
			return system.WriteRecord(ctx, w.member, keyOf(number), number)
		}
		return w.member.Write(ctx, keyOf(number), value)
	})
}

// FillNested is Fill for nested records. An older build rejects a new method, but would ignore a new field.
func (w *Worker) FillNested(fill Fill, _ *struct{}) error {
	return fill.each(func(ctx context.Context, number int) error {
		return system.WriteNestedRecord(ctx, w.member, keyOf(number), number)
	})
}

// each calls write concurrently for the numbers of the range, until a call fails.
func (fill Fill) each(write func(ctx context.Context, number int) error) error {
	ctx, cancel := context.WithTimeoutCause(context.Background(), 10*readyTimeout, fmt.Errorf("%d items were not written in time", fill.To-fill.From))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Int64
	next.Store(int64(fill.From))
	var clients sync.WaitGroup
	for range fill.Clients {
		clients.Go(func() {
			for number := int(next.Add(1)) - 1; number < fill.To && ctx.Err() == nil; number = int(next.Add(1)) - 1 {
				if err := write(ctx, number); err != nil {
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

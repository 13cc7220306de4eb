package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// nodes is the number of members in a fleet.
const nodes = 3

// readyTimeout limits the wait until a fleet has a leader and all its nodes serve.
const readyTimeout = time.Minute

// fleet is a cluster of one system, with one process per node.
type fleet struct {
	system string
	// executable is the build of this program that runs the processes.
	executable string
	dir        string
	addresses  []string
	clients    []string
	// proxies delay the traffic to each node. They are nil unless the experiment has a link delay.
	proxies []*delayProxy
	// processes has the members, and then the mirrors or the agents. A killed one is nil.
	processes []*process
	// profiler is nil unless profiles were requested.
	profiler *profiler
}

// process is a child process with its RPC client. It exits when its standard input closes, so it cannot
// outlive this program.
type process struct {
	command *exec.Cmd
	*rpc.Client
}

// launch starts a fleet for an entry of -systems and waits until it serves. A positive roundTrip delays
// the traffic between its nodes. The caller must close the fleet.
func launch(ctx context.Context, entry string, roundTrip time.Duration) (*fleet, error) {
	name, executable, err := resolveSystem(entry)
	if err != nil {
		return nil, err
	}
	temp, err := filepath.Abs(os.TempDir()) // the nodes have another working directory
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(temp, "gstate-bench-")
	if err != nil {
		return nil, err
	}
	f := &fleet{system: name, executable: executable, dir: dir, processes: make([]*process, nodes)}
	if err := f.open(ctx, roundTrip); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", entry, err), f.close())
	}
	return f, nil
}

func (f *fleet) open(ctx context.Context, roundTrip time.Duration) error {
	// One call reserves all addresses, because two calls could return the same port.
	free, err := freeAddresses(3 * nodes)
	if err != nil {
		return err
	}
	f.addresses, f.clients = free[:nodes], free[nodes:2*nodes]
	if roundTrip > 0 {
		for number, target := range free[2*nodes:] {
			proxy, err := newDelayProxy(f.addresses[number], target, roundTrip)
			if err != nil {
				return err
			}
			f.proxies = append(f.proxies, proxy)
		}
	}
	if err := system.Prepare(f.system, f.dir); err != nil {
		return err
	}
	for number := range nodes {
		if err := f.start(ctx, number); err != nil {
			return err
		}
	}
	return f.awaitReady(ctx)
}

// freeAddresses returns distinct loopback addresses that are currently unused.
func freeAddresses(count int) (addresses []string, err error) {
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses, nil
}

// start starts or restarts a node.
func (f *fleet) start(ctx context.Context, number int) error {
	spec := f.nodeSpec(number)
	if err := os.MkdirAll(spec.Dir, 0o700); err != nil {
		return err
	}
	if err := f.spawn(number); err != nil {
		return err
	}
	method := "Open"
	if f.proxies != nil {
		method, spec.Listen = "OpenProxied", f.proxies[number].target
	}
	return f.call(ctx, number, method, spec, new(struct{}))
}

func (f *fleet) nodeSpec(number int) NodeSpec {
	return NodeSpec{System: f.system, Number: number, Addresses: f.addresses, Clients: f.clients, Dir: filepath.Join(f.dir, strconv.Itoa(number))}
}

// spawn starts a process whose worker has nothing open yet.
func (f *fleet) spawn(number int) error {
	command := exec.Command(f.executable, nodeCommand)
	command.Dir, command.Stderr = f.dir, os.Stderr
	in, err := command.StdinPipe()
	if err != nil {
		return err
	}
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		return err
	}
	f.processes[number] = &process{command, rpc.NewClient(pipe{out, in})}
	return nil
}

// pipe joins the standard input and output of a process into one connection.
type pipe struct {
	io.Reader
	io.WriteCloser
}

// awaitReady blocks until a write has been acknowledged and every node has applied it.
func (f *fleet) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	var all sync.WaitGroup
	var errs [nodes]error
	for number := range nodes {
		all.Go(func() { errs[number] = f.call(ctx, number, "Settle", struct{}{}, new(struct{})) })
	}
	all.Wait()
	return errors.Join(errs[:]...)
}

// errOldBuild means that the executable of a fleet lacks a method of [Worker].
var errOldBuild = errors.New("the build is too old for this experiment")

// call calls a method of a node's [Worker], and blocks until it returns or ctx is done.
func (f *fleet) call(ctx context.Context, number int, method string, args, reply any) error {
	select {
	case done := <-f.processes[number].Go("Worker."+method, args, reply, make(chan *rpc.Call, 1)).Done:
		// net/rpc reports a missing method only as text.
		if done.Error != nil && strings.HasPrefix(done.Error.Error(), "rpc: can't find method") {
			return fmt.Errorf("node %d: %s: %w", number, method, errOldBuild)
		}
		if done.Error != nil {
			return fmt.Errorf("node %d: %s: %w", number, method, done.Error)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("node %d: %s: %w", number, method, ctx.Err())
	}
}

// leader returns the number of the leader.
func (f *fleet) leader(ctx context.Context) (int, error) {
	for number, p := range f.processes[:nodes] {
		if p == nil {
			continue
		}
		var leads bool
		if err := f.call(ctx, number, "Leads", struct{}{}, &leads); err != nil {
			return 0, err
		}
		if leads {
			return number, nil
		}
	}
	return 0, errors.New("no node is the leader")
}

// kill kills a process, to simulate a crash.
func (f *fleet) kill(number int) error {
	p := f.processes[number]
	f.processes[number] = nil
	if err := p.command.Process.Kill(); err != nil {
		return err
	}
	p.Close()
	p.command.Wait()
	return nil
}

// close kills all processes, stops the proxies and removes the data directories.
func (f *fleet) close() error {
	var all []error
	for number, p := range f.processes {
		if p != nil {
			all = append(all, f.kill(number))
		}
	}
	for _, proxy := range f.proxies {
		proxy.close()
	}
	return errors.Join(append(all, os.RemoveAll(f.dir))...)
}

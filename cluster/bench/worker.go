package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/rpc"
	"os"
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
	// stopProfile ends the running profile, and is nil if there is none.
	stopProfile func() error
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

// Settle blocks until the node is ready: it has applied an acknowledged write.
func (w *Worker) Settle(struct{}, *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	const key, value = "settled", "yes"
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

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

// nodeCommand is the argument with which this program is a node.
const nodeCommand = "node"

// serveNode is a node of a fleet until its input ends.
func serveNode() error {
	server := rpc.NewServer()
	if err := server.Register(new(Worker)); err != nil {
		return err
	}
	input := &lastInput{Reader: os.Stdin, ended: make(chan struct{})}
	go server.ServeConn(pipe{input, os.Stdout})
	// Whatever is under way then, nobody waits for it any more.
	<-input.ended
	return nil
}

// lastInput tells when there is no more input.
type lastInput struct {
	io.Reader
	ended chan struct{}
}

func (r *lastInput) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil {
		close(r.ended)
	}
	return n, err
}

// Worker does in the process of a node what the program wants. Its methods are
// those of package net/rpc.
type Worker struct {
	// member is nil in the process of a mirror. watcher is the member or the mirror.
	member  system.Member
	watcher system.Watcher
	told    *told
	// stopProfile ends the running profile, and is nil if there is none.
	stopProfile func() error
}

// Place is where a node is, and in which system.
type Place struct {
	System             string
	Number             int
	Addresses, Clients []string
	Dir                string
	// Listen is set for OpenProxied; see [system.Node].
	Listen string
}

// Open opens the node.
func (w *Worker) Open(p Place, _ *struct{}) (err error) {
	open, known := system.All()[p.System]
	if !known {
		return fmt.Errorf("there is no system %q", p.System)
	}
	w.member, err = open(system.Node{Number: p.Number, Addresses: p.Addresses, Clients: p.Clients, Listen: p.Listen, Dir: p.Dir})
	w.watcher = w.member
	return err
}

// OpenProxied is Open under a name that a build without Place.Listen rejects, instead of ignoring that field.
func (w *Worker) OpenProxied(p Place, reply *struct{}) error { return w.Open(p, reply) }

// Opened describes a mirror that has just become ready.
type Opened struct {
	Took  time.Duration
	Items int
}

// OpenMirror opens a mirror, which runs until the process exits.
func (w *Worker) OpenMirror(p Place, opened *Opened) error {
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

// settlePause is the time between two looks at a system that does not serve yet.
const settlePause = 20 * time.Millisecond

// Settle waits until the node has what was acknowledged.
func (w *Worker) Settle(struct{}, *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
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
		case <-time.After(settlePause):
		}
	}
}

// Close ends the node in order.
func (w *Worker) Close(struct{}, *struct{}) error { return w.member.Close() }

// Leads reports whether the node leads.
func (w *Worker) Leads(_ struct{}, leads *bool) error {
	*leads = w.member.Leads()
	return nil
}

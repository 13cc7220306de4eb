package system

import (
	"context"
	"errors"
	"runtime"
	"sync"
)

// packed is a raftNode that puts all waiting writes into one entry. It shows what hashicorp/raft and
// raft-boltdb achieve without forwarding, sessions, revisions or a tree.
type packed struct {
	*raftNode
	// committing is held while a batch is in flight.
	committing sync.Mutex

	mu struct {
		sync.Mutex
		// open is the batch that accepts writes, or nil.
		open *batch
	}
}

// batch is an entry and the result that its writers wait for.
type batch struct {
	entry []byte
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func openPacked(n Node) (Member, error) {
	e, err := newRaftNode(n, true)
	return &packed{raftNode: e}, err
}

func (p *packed) Write(ctx context.Context, key, value string) error {
	own, first := p.join(key, value)
	if first {
		p.send(own)
	}
	<-own.done
	return errors.Join(own.err, ctx.Err())
}

// join adds a write to the open batch. The first writer of a batch must send it.
func (p *packed) join(key, value string) (own *batch, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first = p.mu.open == nil; first {
		p.mu.open = &batch{done: make(chan struct{})}
	}
	own = p.mu.open
	own.entry = appendWrite(own.entry, key, value)
	return own, first
}

// send waits for the previous batch, yields so that its writers can join this one, and commits it.
func (p *packed) send(own *batch) {
	p.committing.Lock()
	defer p.committing.Unlock()
	runtime.Gosched()
	p.mu.Lock()
	p.mu.open = nil
	p.mu.Unlock()
	own.err = p.commit(own.entry)
	close(own.done)
}

package system

import (
	"context"
	"errors"
	"runtime"
	"sync"
)

// packed is the engine with all writes that wait in one entry: what hashicorp/raft and
// raft-boltdb give without forwarding, sessions, revisions or a tree.
type packed struct {
	*engine
	// turn is held while an entry is on its way.
	turn sync.Mutex

	mu struct {
		sync.Mutex
		// open is the entry that takes writes, nil while there are none.
		open *pack
	}
}

// pack is an entry with its writers.
type pack struct {
	entry []byte
	// done is closed when err is set.
	done chan struct{}
	err  error
}

func openPacked(n Node) (Member, error) {
	e, err := newEngine(n, true)
	return &packed{engine: e}, err
}

func (p *packed) Write(ctx context.Context, key, value string) error {
	own, first := p.join(key, value)
	if first {
		p.send(own)
	}
	<-own.done
	return errors.Join(own.err, ctx.Err())
}

// join adds a write to the open entry. Who is the first has to send it.
func (p *packed) join(key, value string) (own *pack, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if first = p.mu.open == nil; first {
		p.mu.open = &pack{done: make(chan struct{})}
	}
	own = p.mu.open
	own.entry = appendWrite(own.entry, key, value)
	return own, first
}

// send commits the open entry after the one before, whose writers may join it.
func (p *packed) send(own *pack) {
	p.turn.Lock()
	defer p.turn.Unlock()
	runtime.Gosched()
	p.mu.Lock()
	p.mu.open = nil
	p.mu.Unlock()
	own.err = p.commit(own.entry)
	close(own.done)
}

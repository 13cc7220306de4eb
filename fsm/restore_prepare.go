package fsm

import (
	"context"
	"io"
	"sync"
	"sync/atomic"

	"example.com/gstate/tree"
)

// Preparation is the work of a restore that can be done while other commands are applied: decoding
// the backup and building the new tree. [KindPrepareRestore] offers it in [State].Preparation. It is
// only a cache: the restore has the same result whether or not [Preparation.Run] was called.
// Its methods are safe for concurrent use.
type Preparation struct {
	parts Parts
	point RestorePoint
	done  chan struct{}
	// discarded is set once the result will not be needed.
	discarded atomic.Bool

	// mu is held during Run, so that a restore waits for the result instead of repeating the work.
	mu struct {
		sync.Mutex
		base   *tree.Tree
		source io.Reader
		result preparedBackup
	}
}

// preparedBackup is a decoded backup. restore is nil if the backup was not prepared.
type preparedBackup struct {
	Backup
	restore *tree.PreparedRestore
}

// prepare returns the preparation for c, or nil if the restore would be rejected now.
func (d *Draft) prepare(c Command) *Preparation {
	staged, _ := d.lifetimes.edit.Tree().Get(atStaged)
	source, complete := join(staged, c.Parts)
	if !complete || !d.Hold(c.Conditions) {
		return nil
	}
	p := &Preparation{parts: c.Parts, point: c.Point, done: make(chan struct{})}
	p.mu.base, p.mu.source = d.edit.Tree(), source
	return p
}

// Run does the work, which takes seconds and the memory of two copies of the backup. If ctx is done
// or p becomes obsolete, it stops decoding. Call it at most once.
func (p *Preparation) Run(ctx context.Context) {
	defer close(p.done)
	p.mu.Lock()
	defer p.mu.Unlock()
	// The restore meets an error or a panic again, and reports it.
	defer func() { _ = recover() }()
	if backup, err := DecodeBackup(preparationReader{ctx, p}); err == nil {
		p.mu.result = preparedBackup{backup, p.mu.base.PrepareRestore(backup.Tree, p.point.Floor, p.point.Foreign)}
	}
}

// Done returns a channel that is closed when [Preparation.Run] has returned.
func (p *Preparation) Done() <-chan struct{} { return p.done }

// Active reports whether p, which may be nil, can still be used.
func (p *Preparation) Active() bool { return p != nil && !p.discarded.Load() }

// replaceWith makes p, which may be nil, obsolete without waiting for Run, and returns next.
func (p *Preparation) replaceWith(next *Preparation) *Preparation {
	if p != nil {
		p.discarded.Store(true)
	}
	return next
}

// Discard releases the memory of p. It waits for a [Preparation.Run] in progress.
func (p *Preparation) Discard() { p.take() }

// take is like Discard, and returns the result.
func (p *Preparation) take() preparedBackup {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := p.mu.result
	p.mu.base, p.mu.source, p.mu.result = nil, nil, preparedBackup{}
	p.discarded.Store(true)
	return result
}

// backupFor returns the backup in source, from p if that has decoded it. p may be nil.
func (p *Preparation) backupFor(parts Parts, source io.Reader) (b preparedBackup, err error) {
	if p != nil && p.parts == parts {
		b = p.take()
	}
	if b.restore == nil {
		b.Backup, err = DecodeBackup(source)
	}
	return b, err
}

// preparationReader reads the backup of p for as long as that is useful.
type preparationReader struct {
	ctx context.Context
	p   *Preparation
}

func (r preparationReader) Read(buffer []byte) (int, error) {
	if r.ctx.Err() != nil || !r.p.Active() {
		return 0, context.Canceled
	}
	return r.p.mu.source.Read(buffer)
}

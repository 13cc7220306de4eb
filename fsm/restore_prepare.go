package fsm

import (
	"context"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Preparation is the work of a restore or revert that can be done while other commands are applied: decoding
// the staged parts and building the new items. [protocol.KindPrepareRestore] and [protocol.KindPrepareRevert] offer it in
// [State].Preparation. It is only a cache: the command has the same result whether or not [Preparation.Run] was called.
// Its methods are safe for concurrent use.
type Preparation struct {
	// announced is the command that has offered the preparation. revert is set if that is a KindPrepareRevert.
	announced protocol.Command
	revert    revertInputs
	done      chan struct{}
	// discarded is set once the result will not be needed.
	discarded atomic.Bool
	// decoded and decodedAll are the results of Decoded.
	decoded    atomic.Int64
	decodedAll atomic.Bool

	// mu is held during Run, so that a restore waits for the result instead of repeating the work.
	mu struct {
		sync.Mutex
		base   *tree.Tree
		source io.Reader
		result prepared
	}
}

// prepared is the result of a Preparation: either a backup or a revert, or neither if it has failed.
type prepared struct {
	preparedBackup
	revert *builtRevert
}

// preparedBackup is a decoded backup. restore is nil if the backup was not prepared.
type preparedBackup struct {
	Backup
	restore *tree.PreparedRestore
}

// prepare returns the preparation for c, or nil if the announced command would be rejected now.
func (d *Draft) prepare(c protocol.Command) *Preparation {
	staged, _ := d.lifetimes.edit.Tree().Get(atStaged)
	source, complete := join(staged, c.Parts)
	if !complete || !d.Hold(c.Conditions) {
		return nil
	}
	p := &Preparation{announced: protocol.Command{Kind: c.Kind, Parts: c.Parts, Point: c.Point, Path: c.Path}, done: make(chan struct{})}
	if c.Kind == protocol.KindPrepareRevert {
		p.revert = d.revertInputs(c)
	}
	p.mu.base, p.mu.source = d.edit.Tree(), source
	return p
}

// Run does the work, which takes seconds and the memory of two copies of a backup, or of one copy of
// what a revert changes. If ctx is done or p becomes obsolete, it stops decoding. Call it at most once.
func (p *Preparation) Run(ctx context.Context) {
	defer close(p.done)
	p.mu.Lock()
	defer p.mu.Unlock()
	// The announced command meets an error or a panic again, and reports it.
	defer func() { _ = recover() }()
	c, source := p.announced, preparationReader{ctx, p}
	if c.Kind == protocol.KindPrepareRevert {
		p.mu.result.revert, _ = buildRevert(p.mu.base, c.Path, p.revert, source)
	} else if backup, err := DecodeBackup(source); err == nil {
		p.mu.result.preparedBackup = preparedBackup{backup, tree.Internals.PrepareRestore(p.mu.base, backup.Tree, c.Point.Floor, c.Point.Foreign)}
	}
}

// Done returns a channel that is closed when [Preparation.Run] has returned.
func (p *Preparation) Done() <-chan struct{} { return p.done }

// Decoded returns how many bytes of the staged parts [Preparation.Run] has read so far, and whether it has
// reached their end. It does not block.
func (p *Preparation) Decoded() (bytes int64, all bool) { return p.decoded.Load(), p.decodedAll.Load() }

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
func (p *Preparation) take() prepared {
	p.mu.Lock()
	defer p.mu.Unlock()
	result := p.mu.result
	p.mu.base, p.mu.source, p.mu.result = nil, nil, prepared{}
	p.discarded.Store(true)
	return result
}

// backupFor returns the backup in source, from p if that has decoded it. p may be nil.
func (p *Preparation) backupFor(parts protocol.Parts, source io.Reader) (b preparedBackup, err error) {
	if p != nil && p.announced.Parts == parts {
		b = p.take().preparedBackup
	}
	if b.restore == nil {
		b.Backup, err = DecodeBackup(source)
	}
	return b, err
}

// revertFor returns the revert c if p has built it from the same inputs, and otherwise nil. p may be nil.
func (p *Preparation) revertFor(c protocol.Command, in revertInputs) *builtRevert {
	if p == nil {
		return nil
	}
	if p.announced.Parts == c.Parts && slices.Equal(p.announced.Path, c.Path) && p.revert == in {
		return p.take().revert
	}
	// The caller is about to build the revert, and needs the memory of p for that.
	p.replaceWith(nil)
	p.Discard()
	return nil
}

// preparationReader reads the parts of p for as long as that is useful.
type preparationReader struct {
	ctx context.Context
	p   *Preparation
}

func (r preparationReader) Read(buffer []byte) (int, error) {
	if r.ctx.Err() != nil || !r.p.Active() {
		return 0, context.Canceled
	}
	n, err := r.p.mu.source.Read(buffer)
	r.p.decoded.Add(int64(n))
	if err == io.EOF {
		r.p.decodedAll.Store(true)
	}
	return n, err
}

package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
	"time"
)

// transfer is one operation on a store. It hashes the bytes that pass, and cancels its context if
// none do for stallTimeout.
type transfer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	idle   *time.Timer
	source io.Reader
	sum    hash.Hash
	bytes  int64
	// err is the first error of source. A decoder may hide it, so Read repeats it.
	err error
}

func newTransfer(ctx context.Context) *transfer {
	t := &transfer{sum: sha256.New()}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.idle = time.AfterFunc(stallTimeout, func() { t.cancel(errStalled) })
	return t
}

func (t *transfer) end() {
	t.idle.Stop()
	t.cancel(nil)
}

// Read implements io.Reader.
func (t *transfer) Read(p []byte) (n int, _ error) {
	if t.err = cmp.Or(t.err, context.Cause(t.ctx)); t.err == nil {
		n, t.err = t.source.Read(p)
		t.idle.Reset(stallTimeout)
		t.sum.Write(p[:n])
		t.bytes += int64(n)
	}
	return n, t.err
}

// explain adds the action to a store's error, and replaces a cancellation with its cause.
func (t *transfer) explain(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", action, cmp.Or(context.Cause(t.ctx), err))
}

func (t *transfer) checksumLine(name string) []byte {
	return fmt.Appendf(nil, "%x  %s\n", t.sum.Sum(nil), name)
}

// Package nodehook gives package nodeapi the methods of a node that are not part of the public API.
package nodehook

import (
	"context"
	"errors"
	"io"
	"log/slog"

	"example.com/gstate/tree"
)

// Of returns the Methods of a *cluster.Node or of a wrapper that embeds one, and nil for any other value.
// It does not call node. Package cluster sets it once, during initialization.
var Of func(node any) Methods

// ErrUnchanged ends a transaction that has nothing to write. Node.Transact returns it without confirming the reads.
var ErrUnchanged = errors.New("the value is unchanged")

// Methods has the internal methods of a node.
type Methods interface {
	// CheckNoLifetimes is the method of that name of the node's current state.
	CheckNoLifetimes(tree.Path) error
	// Indexes returns the node's indexes for its current tree.
	Indexes() []tree.Index
	// Narrow is the method of that name of the node's watch registry.
	Narrow(context.Context, tree.Query) (_ *tree.Tree, release func(), _ error)
	// Queued returns a result of the node's Logger method in a form that does not wait for a blocked log.
	Queued(*slog.Logger) *slog.Logger
}

type readKey struct{}

// WithRead returns a context in which Node.Backup makes no linearizable read, because the caller has made the
// read that its own client asked for. Calling Node.BackupLocal instead would bypass a wrapper's method Backup.
func WithRead(ctx context.Context) context.Context { return context.WithValue(ctx, readKey{}, true) }

// HasRead reports whether ctx comes from [WithRead].
func HasRead(ctx context.Context) bool { return ctx.Value(readKey{}) != nil }

// LengthWriter is a writer that Node.Backup tells the backup's length before it writes. Finding the length takes
// as long as encoding the backup.
type LengthWriter struct {
	io.Writer
	SetLength func(int64)
}

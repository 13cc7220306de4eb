// Package nodehook gives packages recipe, web and couch the parts of a node that are not in the public API.
package nodehook

import (
	"context"
	"io"
)

// Sealed carries methods through a program's wrapper of a node. The program can pass it on, but cannot call them.
type Sealed[Methods any] struct{ methods Methods }

// Seal hides methods from every package that cannot import this one.
func Seal[Methods any](methods Methods) Sealed[Methods] { return Sealed[Methods]{methods} }

// Open returns the methods that were passed to [Seal].
func Open[Methods any](sealed Sealed[Methods]) Methods { return sealed.methods }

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

package nodehook

import (
	"errors"

	"example.com/gstate/fsm/protocol"
)

// ErrUnchanged ends a transaction that has nothing to write. Node.Transact returns it without confirming the reads.
var ErrUnchanged = errors.New("the value is unchanged")

// These errors are the causes of cluster.ErrWrongKind that the HTTP handler tells apart.
var (
	ErrProtected   = protocol.ErrProtected
	ErrRecipeInUse = protocol.CodeRecipeInUse.Err()
	ErrInArray     = protocol.CodeInArray.Err()
)

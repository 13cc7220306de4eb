// Package httplevel provides feature levels to the HTTP handlers, which do not import fsm.
package httplevel

import "example.com/gstate/fsm"

// These levels have the type of cluster.Status.Level. They are defined and explained in fsm/level.go.
const (
	DeleteWhenEmpty = uint64(fsm.DeleteWhenEmptyLevel)
	Declare         = uint64(fsm.DeclareLevel)
	EventIdentity   = uint64(fsm.EventIdentityLevel)
	PositionTime    = uint64(fsm.PositionTimeLevel)
	SequenceOrigin  = uint64(fsm.SequenceOriginLevel)
)

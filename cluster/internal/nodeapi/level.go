package nodeapi

import "example.com/gstate/fsm"

// These levels are for the HTTP handlers, which do not import fsm.
// They have the type of cluster.Status.Level. They are defined and explained in fsm/level.go.
const (
	DeleteWhenEmptyLevel = uint64(fsm.DeleteWhenEmptyLevel)
	DeclareLevel         = uint64(fsm.DeclareLevel)
	EventIdentityLevel   = uint64(fsm.EventIdentityLevel)
	PositionTimeLevel    = uint64(fsm.PositionTimeLevel)
	SequenceOriginLevel  = uint64(fsm.SequenceOriginLevel)
)

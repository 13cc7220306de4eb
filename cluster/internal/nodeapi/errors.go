package nodeapi

import (
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/fsm"
)

// ErrUnchanged is [nodehook.ErrUnchanged].
var ErrUnchanged = nodehook.ErrUnchanged

// ErrProtected is [fsm.ErrProtected].
var ErrProtected = fsm.ErrProtected

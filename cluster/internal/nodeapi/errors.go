package nodeapi

import (
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/fsm"
)

// ErrUnchanged is [nodehook.ErrUnchanged].
var ErrUnchanged = nodehook.ErrUnchanged

// ErrProtected is [fsm.ErrProtected].
var ErrProtected = fsm.ErrProtected

// ErrRecipeInUse and ErrInArray are the errors of [fsm.CodeRecipeInUse] and [fsm.CodeInArray].
var ErrRecipeInUse, ErrInArray = fsm.CodeRecipeInUse.Err(), fsm.CodeInArray.Err()

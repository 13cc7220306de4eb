package nodeapi

import "example.com/gstate/cluster/internal/shared/nodehook"

// ErrUnchanged is [nodehook.ErrUnchanged].
var ErrUnchanged = nodehook.ErrUnchanged

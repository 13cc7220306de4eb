package cli

import (
	"example.com/gstate/cluster/service/full"
	"example.com/gstate/internal/serve/nodeflags"
)

// Extensions has every optional part of a node's configuration.
func Extensions() nodeflags.Extensions { return nodeflags.Extensions(full.Extensions()) }

package server

import (
	"fmt"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/serve/httpserver"
)

const (
	// minConnections leaves the eighth that the server keeps for health probes at least one connection.
	minConnections = 8
	// maxLimit keeps the sums of limits within 32 bits.
	maxLimit = 1 << 30
)

// limitFlags are the limits of the HTTP API.
type limitFlags struct {
	watches, queryWork int
	// callerWatches is 0 for no limit.
	callerWatches int
	// connections is 0 for the default.
	connections int
}

func (f *limitFlags) register(flags *pflag.FlagSet) {
	flags.IntVar(&f.watches, "max-watches", web.DefaultMaxWatches, "maximum `number` of HTTP watches on this node")
	flags.IntVar(&f.callerWatches, "max-caller-watches", 0, "maximum `number` of HTTP watches of one authenticated caller on this node (default: no limit)")
	flags.IntVar(&f.connections, "max-connections", 0, "maximum `number` of connections to --http (default: follows from --memory-budget and --max-watches)")
	flags.IntVar(&f.queryWork, "max-query-work", web.DefaultMaxQueryWork, "maximum `number` of items that an HTTP query, a search or the start of a watch may visit")
}

func (f limitFlags) check() error {
	switch {
	case f.watches < 1 || f.watches > maxLimit:
		return fmt.Errorf("--max-watches %d: want 1 to %d", f.watches, maxLimit)
	case f.callerWatches < 0 || f.callerWatches > maxLimit:
		return fmt.Errorf("--max-caller-watches %d: want 1 to %d, or 0 for no limit", f.callerWatches, maxLimit)
	case f.queryWork < 1 || f.queryWork > maxLimit:
		return fmt.Errorf("--max-query-work %d: want 1 to %d", f.queryWork, maxLimit)
	case f.connections != 0 && (f.connections < minConnections || f.connections > maxLimit):
		return fmt.Errorf("--max-connections %d: want %d to %d, or 0 for the default", f.connections, minConnections, maxLimit)
	}
	return nil
}

// connectionLimit returns the limit of connections to the HTTP API of a node that has config.
func (f limitFlags) connectionLimit(config cluster.Config) int {
	if f.connections != 0 {
		return f.connections
	}
	// Requests that wait may take 3/4 of the connections, so all watches fit.
	return max(httpserver.Connections(config), f.watches+f.watches/2)
}

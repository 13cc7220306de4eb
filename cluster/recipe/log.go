package recipe

import (
	"log/slog"

	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// loggerOf returns the node's logger in a form that does not wait for a blocked log.
func loggerOf(node Node) *slog.Logger { return nodehook.Open(node.Internals()).Queued(node.Logger()) }

// logFailure is the default of every Failed callback. attrs are pairs of a key and a string, number or
// time, and must not use slog's own keys, such as "time".
func logFailure(node Node, message string, path tree.Path, err error, attrs ...any) {
	loggerOf(node).With("path", path.String()).With(attrs...).Error(message, "error", err)
}

package recipe

import (
	"log/slog"

	"example.com/gstate/tree"
)

// logFailure is the default of every Failed callback. It writes to the logger of node, if node has a Logger
// method as *cluster.Node does, and otherwise to slog.Default(). attrs are pairs of a key and a string, number or
// time, and must not use slog's own keys, such as "time".
func logFailure(node Node, message string, path tree.Path, err error, attrs ...any) {
	logger := slog.Default()
	if n, ok := node.(interface{ Logger() *slog.Logger }); ok {
		logger = n.Logger()
	}
	logger.With("path", path.String()).With(attrs...).Error(message, "error", err)
}

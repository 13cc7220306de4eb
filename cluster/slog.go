package cluster

import (
	"context"
	"io"
	"log/slog"

	"github.com/hashicorp/go-hclog"
)

// Slog adapts a [slog.Logger] for use as [Config].Logger. The slog handler decides
// which levels are written. The attribute "part" names the component, such as
// gstate.transport. hclog's trace level becomes slog.LevelDebug-4.
func Slog(logger *slog.Logger) hclog.Logger {
	lines := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	lines.RegisterSink(slogSink{logger})
	return lines
}

// slogSink implements hclog.SinkAdapter.
type slogSink struct{ logger *slog.Logger }

func (s slogSink) Accept(part string, level hclog.Level, message string, args ...any) {
	// The levels have the same names. hclog's are 1 apart, and slog's 4.
	s.logger.Log(context.Background(), slog.LevelInfo+4*slog.Level(level-hclog.Info), message, append([]any{"part", part}, args...)...)
}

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

// Accept implements hclog.SinkAdapter.
func (s slogSink) Accept(part string, level hclog.Level, message string, args ...any) {
	s.logger.Log(context.Background(), slogLevel(level), message, append([]any{"part", part}, args...)...)
}

// slogLevel returns the slog level of the same name. hclog's levels are 1 apart, and slog's 4.
func slogLevel(level hclog.Level) slog.Level {
	return slog.LevelInfo + 4*slog.Level(level-hclog.Info)
}

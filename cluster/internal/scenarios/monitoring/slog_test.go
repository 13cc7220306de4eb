package monitoring

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"example.com/gstate/cluster"
)

func TestLinesGoToALoggerOfTheStandardLibrary(t *testing.T) {
	var out bytes.Buffer
	logger := cluster.Slog(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})))
	logger.Named("gstate").Named("transport").With("id", "a").Warn("peer is not connected", "error", errors.New("no route"))
	logger.Info("member started", "cluster", "test")
	logger.Error("member stops")
	logger.Debug("details")
	logger.Trace("more of them")
	const want = `level=WARN msg="peer is not connected" part=gstate.transport id=a error="no route"
level=INFO msg="member started" cluster=test
level=ERROR msg="member stops"
level=DEBUG msg=details
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

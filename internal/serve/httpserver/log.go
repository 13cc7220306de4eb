package httpserver

import (
	"log"
	"strings"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/logpace"
)

// ServerLog returns an ErrorLog for an http.Server that writes to logger.
func ServerLog(logger hclog.Logger) *log.Logger {
	return log.New(&serverLogWriter{Logger: logger}, "", 0)
}

// serverLogWriter logs failed TLS handshakes at debug level, because anybody can cause
// any number of them, and so most repeats of a failure to accept. It logs all other lines as warnings.
type serverLogWriter struct {
	hclog.Logger
	acceptFailures logpace.Pacer
}

// Write implements io.Writer for a log.Logger, which calls it once for each line.
func (l *serverLogWriter) Write(line []byte) (int, error) {
	text, level := strings.TrimSpace(string(line)), hclog.Warn
	if strings.HasPrefix(text, "http: TLS handshake error") || strings.HasPrefix(text, "http: Accept error") && !l.acceptFailures.Due() {
		level = hclog.Debug
	}
	l.Log(level, text)
	return len(line), nil
}

package recipe

import (
	"sync"
	"time"

	"example.com/gstate/tree"
)

const (
	// loggedFailures is how many failures in each summaryPeriod get their own line.
	loggedFailures = 10
	summaryPeriod  = time.Minute
)

// reconcilerLog writes the log lines of one run of a Reconciler.
type reconcilerLog struct {
	node Node
	path tree.Path

	// mu guards the fields below, which describe the failures of the current period.
	mu       sync.Mutex
	failures int
	lastKey  string
	lastErr  error
}

// failed is the default of ReconcilerConfig.Failed.
func (l *reconcilerLog) failed(key string, err error) {
	l.mu.Lock()
	l.failures++
	l.lastKey, l.lastErr = key, err
	logged := l.failures <= loggedFailures
	l.mu.Unlock()
	if !logged {
		return
	}
	attrs := []any{"key", key}
	if outcome, _ := classify(err); outcome == outcomeGivenUp {
		attrs = append(attrs, "given_up", true)
	}
	logFailure(l.node, "reconciliation failed", l.path, err, attrs...)
}

// summarize ends a period. It logs the number of failures that got no line, and the last of them.
func (l *reconcilerLog) summarize() {
	l.mu.Lock()
	omitted, key, err := l.failures-loggedFailures, l.lastKey, l.lastErr
	l.failures, l.lastKey, l.lastErr = 0, "", nil
	l.mu.Unlock()
	if omitted > 0 {
		logFailure(l.node, "more reconciliations failed", l.path, err, "calls", omitted, "key", key)
	}
}

// hung logs a call that has run for longCall.
func (l *reconcilerLog) hung(key string) {
	loggerOf(l.node).Warn("reconciliation has not returned", "path", l.path.String(), "key", key, "after", longCall.String())
}

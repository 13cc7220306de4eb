package proc

import (
	"context"
	"os"
	"syscall"
	"time"
)

// Sleep sleeps for the given duration, which may be negative, or until ctx is done. It returns
// ctx.Err().
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return ctx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ShutdownSignals returns the signals that request a graceful shutdown. It omits SIGHUP if that is
// ignored, because catching it would defeat nohup.
func ShutdownSignals(ignored func(os.Signal) bool) []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

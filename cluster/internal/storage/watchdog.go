package storage

import (
	"sync"
	"time"
)

// watchdogSteps is the number of consecutive timers into which a watchdog divides its timeout.
const watchdogSteps = 40

// watchdog is a timer that counts only time in which the process runs. The monotonic clock continues while a
// process is paused, as by a debugger or a VM migration, so a single timer would fire before a finished write
// could stop it. A pause of any length uses up only one step.
type watchdog struct {
	// mu guards the fields.
	mu    sync.Mutex
	timer *time.Timer
	// left counts the remaining steps, and is 0 once the watchdog has stopped.
	left int
}

// startWatchdog calls expire when the process has run for the timeout, unless Stop is called first.
func startWatchdog(timeout time.Duration, expire func()) *watchdog {
	w, step := &watchdog{left: watchdogSteps}, timeout/watchdogSteps
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(step, func() {
		if w.advance(step) {
			expire()
		}
	})
	return w
}

// advance ends a step, and reports whether it was the last.
func (w *watchdog) advance(step time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.left == 0 {
		return false
	}
	if w.left--; w.left > 0 {
		w.timer.Reset(step)
	}
	return w.left == 0
}

// Stop cancels the watchdog.
func (w *watchdog) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left = 0
	w.timer.Stop()
}

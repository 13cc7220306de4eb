package memnet

import "time"

// deadline is a read or write deadline. Its fields are guarded by Network.mu. The zero value never
// expires.
type deadline struct {
	at time.Time

	// timer wakes blocked calls. It is reused, because callers often set a deadline before every
	// read.
	timer *time.Timer
}

// set changes the deadline, or removes it if at is zero. It calls wake when the deadline passes.
// Spurious calls are possible, so a woken waiter must recheck the time.
func (d *deadline) set(at time.Time, wake func()) {
	d.at = at
	switch wait := time.Until(at); {
	case at.IsZero() || wait <= 0:
	case d.timer == nil:
		d.timer = time.AfterFunc(wait, wake)
	default:
		d.timer.Reset(wait)
	}
}

// expired reports whether the deadline has expired.
func (d *deadline) expired() bool {
	return !d.at.IsZero() && !time.Now().Before(d.at)
}

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
	}
}

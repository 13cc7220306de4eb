package skew

import (
	"errors"
	"time"
)

// ErrNotBuilt means that the binary was built without the overlay.
var ErrNotBuilt = errors.New("built without the overlay that gives goroutines clocks of their own")

// Local returns a correct clock for goroutines of this process. It needs no Close. Without the
// overlay, Local returns ErrNotBuilt.
func Local() (*Clock, error) {
	monotonic, err := hooked()
	if err != nil {
		return nil, err
	}
	return &Clock{state: new(state), now: monotonic}, nil
}

// Enter makes this goroutine use a local clock until it calls leave. The goroutines and timers that
// it starts meanwhile keep the clock.
func (c *Clock) Enter() (leave func()) { return enter(c) }

// SystemNow is like time.Now, but always reads the system clock.
func SystemNow() time.Time { return systemNow() }

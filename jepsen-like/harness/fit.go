package harness

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/nemesis"
)

// ErrTooLong is matched by the error for a fault that would take up most of the run.
var ErrTooLong = errors.New("fault lasts too long for this run")

// A fault may last for at most 1/maxFaultDivisor of the run.
const maxFaultDivisor = 4

// tooLong is a fault that is unavailable because the run is too short.
type tooLong struct {
	nemesis.Nemesis
	least, run time.Duration
}

// Available returns ErrTooLong with the two durations.
func (l tooLong) Available() error {
	return fmt.Errorf("%w: it needs at least %v, and the run lasts %v", ErrTooLong, l.least, l.run)
}

// fit marks the faults that are too long for the run as unavailable, unless the configuration names
// them.
func (c Config) fit(faults []nemesis.Nemesis) []nemesis.Nemesis {
	var fitting []nemesis.Nemesis
	for _, fault := range faults {
		least, _ := fault.Lasts(c.Period)
		if least > c.Time/maxFaultDivisor && fault.Available() == nil && !slices.Contains(c.Nemeses, fault.Name()) {
			fault = tooLong{fault, least, c.Time}
		}
		fitting = append(fitting, fault)
	}
	return fitting
}

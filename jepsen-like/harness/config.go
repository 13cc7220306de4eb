package harness

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/nemesis"
)

// Config holds all parameters of a run.
type Config struct {
	// Time is the maximum duration of the fault phase.
	Time time.Duration `json:"time_ns"`
	// Quiet is the idle period after each busy minute, in which no operation or fault starts. If it
	// is 0, the run is never idle.
	Quiet time.Duration `json:"quiet_ns,omitempty"`
	// Calm is how long the clients continue after the faults, to test the guarantees of a healthy
	// cluster. Some rules need more than checker.StaleMax.
	Calm time.Duration `json:"calm_ns"`
	// Seed determines all random choices.
	Seed uint64 `json:"seed"`
	// Clients is the number of clients. Client i uses node i modulo the number of nodes.
	Clients int `json:"clients"`
	// Writes, if not 0, ends the fault phase after this many writes were invoked.
	Writes int64 `json:"writes"`
	// Rate is the total number of operations per second.
	Rate int `json:"rate"`
	// General is the number of steps per second of the general workload, or 0 to disable it.
	General int `json:"general,omitempty"`
	// Workloads and Nemeses name the workloads and faults to choose from.
	Workloads []string `json:"workloads"`
	Nemeses   []string `json:"nemeses"`
	// Period is the interval between faults.
	Period time.Duration `json:"period_ns"`
	// OlderRelease is set if some nodes run an older release, which serves local reads before it
	// has caught up.
	OlderRelease bool `json:"older_release,omitempty"`
	// Command is the command line that repeats the run, for the report.
	Command string `json:"command"`
}

// ClientOf returns the client that a process number belongs to, or false for one of the harness's
// own operations.
func (c Config) ClientOf(process int) (client int, ok bool) {
	if process >= livenessProcess || c.Clients < 1 {
		return 0, false
	}
	return process % c.Clients, true
}

// header returns the first line of output, with the parameters of the run.
func (h *Harness) header() string {
	c := h.config
	until := c.Time.String()
	if c.Writes > 0 {
		until = fmt.Sprintf("%d writes in %v", c.Writes, c.Time)
	}
	nodes := fmt.Sprintf("%d nodes", len(h.cluster.IDs()))
	if mirrors := len(mirrorsOf(h.cluster)); mirrors > 0 {
		nodes += fmt.Sprintf(", %d mirrors", mirrors)
	}
	return fmt.Sprintf("seed %d: %s, %d clients, %s, workloads %s, faults %s", c.Seed, nodes, c.Clients, until,
		strings.Join(c.Workloads, ","), strings.Join(c.Nemeses, ","))
}

// busyTime is the length of each busy period in a run with idle periods.
const busyTime = time.Minute

// idle reports whether the run is idle at the given time of the fault phase.
func (c Config) idle(at time.Duration) bool {
	return c.Quiet > 0 && at < c.Time && at%(busyTime+c.Quiet) >= busyTime
}

// busy returns the total length of the busy periods.
func (c Config) busy() time.Duration {
	if c.Quiet == 0 {
		return c.Time
	}
	cycle := busyTime + c.Quiet
	return c.Time/cycle*busyTime + min(c.Time%cycle, busyTime)
}

func (h *Harness) idle() bool { return h.config.idle(time.Since(h.began)) }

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

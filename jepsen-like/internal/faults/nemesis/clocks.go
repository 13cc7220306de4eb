package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/wait"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// The names of the clock faults.
const (
	ClockForwardName = "clock-jump-forward"
	ClockBackName    = "clock-jump-back"
	ClockStrobeName  = "clock-strobe"
	ClockDriftName   = "clock-drift"
	ClockLeapName    = "clock-leap"
)

// Clocks is a cluster in which each node has its own wall clock and monotonic clock.
type Clocks interface {
	// IDs returns all nodes.
	IDs() []string
	// CanShift returns an error if clocks cannot be changed.
	CanShift() error
	// SetClock skews a node's clocks until the next call. The zero Skew is correct time.
	SetClock(id string, skew skew.Skew) error
	// Looks returns how often a node has read a skewed clock.
	Looks(id string) uint64
}

// OfClocks returns the clock faults.
func OfClocks(clocks Clocks) []Nemesis {
	base := func(name string) clockFault { return clockFault{identity{name, Clock}, clocks, 0} }
	return []Nemesis{
		&WrongClock{base(ClockForwardName), drawForward},
		&WrongClock{base(ClockBackName), drawBack},
		&Strobe{clockFault: base(ClockStrobeName)},
		&WrongClock{base(ClockDriftName), drawDrift},
		&WrongClock{base(ClockLeapName), drawLeap},
	}
}

// clockFault is the base of all clock faults.
type clockFault struct {
	identity
	clocks Clocks
	// reads is the node's count of skewed clock reads when the fault started.
	reads uint64
}

// Available returns nil if clocks can be changed.
func (d *clockFault) Available() error { return d.clocks.CanShift() }

// begin skews a node's clocks at the start of a fault.
func (d *clockFault) begin(id string, to skew.Skew) error {
	d.reads = d.clocks.Looks(id)
	return d.clocks.SetClock(id, to)
}

// Stop corrects the clocks. The effect is how often the node read them while they were skewed.
func (d *clockFault) Stop(target Target) (string, error) {
	n := d.clocks.Looks(target.Node) - d.reads
	return effectIf(n > 0, fmt.Sprintf("%d skewed clock reads", n)), d.repair(target.Node)
}

// Heal corrects all clocks.
func (d *clockFault) Heal() error { return each(d.clocks.IDs(), d.repair) }

func (d *clockFault) repair(id string) error { return d.clocks.SetClock(id, skew.Skew{}) }

// WrongClock skews a node's clocks in one way. A wall clock jump must have no effect, whereas a
// leader expires leases by its monotonic clock.
type WrongClock struct {
	clockFault
	draw func(*rand.Rand) (to skew.Skew, detail string)
}

// Start skews the clocks.
func (w *WrongClock) Start(target Target) (string, error) {
	to, detail := w.draw(target.Random)
	return detail, w.begin(target.Node, to)
}

func drawForward(random *rand.Rand) (skew.Skew, string) {
	by := drawJump(random)
	return skew.Skew{Wall: by}, fmt.Sprint(by)
}

func drawBack(random *rand.Rand) (skew.Skew, string) {
	by := drawJump(random)
	return skew.Skew{Wall: -by}, fmt.Sprint(by)
}

// drawJump returns a power of two from 1 s to about 2 h.
func drawJump(random *rand.Rand) time.Duration { return time.Second << random.IntN(14) }

// drawDrift returns a clock rate between half and twice the real rate.
func drawDrift(random *rand.Rand) (skew.Skew, string) {
	rate := float64(5+random.IntN(96)) / 100
	if random.IntN(2) == 0 {
		rate /= -2
	}
	return skew.Skew{Rate: rate}, fmt.Sprintf("%+.3f", rate)
}

// drawLeap returns a leap from 100 ms, a third of an election, to about 30 s.
func drawLeap(random *rand.Rand) (skew.Skew, string) {
	by := millis(random, 100, 1000) << random.IntN(6)
	return skew.Skew{Leap: by}, fmt.Sprint(by)
}

// Leap returns the size of the leap if the event starts a leap of the monotonic clock.
func Leap(event history.Event) (by time.Duration, ok bool) {
	if event.Function != ClockLeapName {
		return 0, false
	}
	by, err := time.ParseDuration(drawn(event))
	return by, err == nil
}

// Drift returns the relative drift if the event starts a clock drift. It is positive for a fast
// clock.
func Drift(event history.Event) (rate float64, ok bool) {
	if event.Function != ClockDriftName {
		return 0, false
	}
	rate, err := strconv.ParseFloat(drawn(event), 64)
	return rate, err == nil
}

// drawn returns the last word of the event's detail.
func drawn(event history.Event) string {
	return event.Detail[strings.LastIndex(event.Detail, " ")+1:]
}

// The range of intervals between Strobe's changes. A node reads its clock a few times in each.
const (
	strobeLeast = 5 * time.Millisecond
	strobeMost  = 100 * time.Millisecond
)

// Strobe repeatedly moves a node's wall clock forward and back.
type Strobe struct {
	clockFault
	changes background
}

// Start moves the clock forward and starts strobing.
func (s *Strobe) Start(target Target) (string, error) {
	ahead, detail := drawForward(target.Random)
	if err := s.begin(target.Node, ahead); err != nil {
		return "", err
	}
	s.changes.begin(func(ctx context.Context) error {
		return s.strobe(ctx, target.Node, ahead, target.Random)
	})
	return detail, nil
}

// strobe changes the clock until ctx is done.
func (s *Strobe) strobe(ctx context.Context, id string, ahead skew.Skew, random *rand.Rand) error {
	for next := (skew.Skew{}); ; next.Wall = ahead.Wall - next.Wall {
		if !wait.For(ctx, strobeLeast+time.Duration(random.Int64N(int64(strobeMost-strobeLeast)))) {
			return nil
		}
		if err := s.clocks.SetClock(id, next); err != nil {
			return fmt.Errorf("strobe: %w", err)
		}
	}
}

// Stop ends the strobing and corrects the clock.
func (s *Strobe) Stop(target Target) (string, error) {
	problem := s.changes.end()
	effect, err := s.clockFault.Stop(target)
	return effect, errors.Join(problem, err)
}

// Heal ends the strobing and corrects all clocks.
func (s *Strobe) Heal() error { return errors.Join(s.changes.end(), s.clockFault.Heal()) }

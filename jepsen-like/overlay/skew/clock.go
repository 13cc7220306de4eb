package skew

import (
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"
	"unsafe"
)

// Variable is the environment variable that gives a process the path of its clock.
const Variable = "JEPSEN_CLOCK"

var (
	// ErrUnsupported means that this system has no clock that two processes can share.
	ErrUnsupported = errors.New("clocks cannot be shifted on this system")
	// ErrSkew is matched by the error for a skew that is out of range.
	ErrSkew = errors.New("skew out of range")
)

// Skew is how a clock differs from the system's. The zero Skew is correct time.
type Skew struct {
	// Wall is how far the wall clock is ahead; it may be negative.
	Wall time.Duration
	// Leap is a one-time forward jump of the monotonic clock.
	Leap time.Duration
	// Rate is how much faster both clocks run: 0.1 is 10%.
	Rate float64
	// Late is added to every timer, as on a host that is short of CPU.
	Late time.Duration
}

// The range of Rate: from twice the real speed to half of it.
const (
	fastest = 1
	slowest = -0.5
)

// state is the content of a clock's file.
type state struct {
	// changes is a sequence lock, which is odd during an update.
	changes atomic.Uint64
	// since is the time of the last update, on the system's monotonic clock.
	since atomic.Int64
	// wall and monotonic are the offsets at that time, and rate holds the bits of the drift since.
	wall, monotonic atomic.Int64
	rate            atomic.Uint64
	late            atomic.Int64
	// reads counts the reads of a skewed clock.
	reads atomic.Uint64
}

const size = int(unsafe.Sizeof(state{}))

// Clock is the clock of a node, which outlives its processes. Create makes one in a file, and Open
// attaches to it. Local makes one for a node that shares its process with others.
type Clock struct {
	state *state
	// memory is the mapping that holds state, if the clock is in a file.
	memory []byte
	// now reads the system's monotonic clock.
	now func() (int64, error)
}

// Set replaces the clock's skew. The wall clock is corrected at once, but the monotonic clock keeps
// what it has gained and never goes back. Calls of Set must not overlap.
func (c *Clock) Set(skew Skew) error {
	if skew.Leap < 0 || skew.Late < 0 || skew.Rate < slowest || skew.Rate > fastest {
		return fmt.Errorf("%w: leap %v, rate %v, lateness %v", ErrSkew, skew.Leap, skew.Rate, skew.Late)
	}
	now, err := c.now()
	if err != nil {
		return err
	}
	_, gained := c.ahead(now)
	c.state.changes.Add(1)
	c.state.since.Store(now)
	c.state.wall.Store(int64(skew.Wall))
	c.state.monotonic.Store(gained + int64(skew.Leap))
	c.state.rate.Store(math.Float64bits(skew.Rate))
	c.state.late.Store(int64(skew.Late))
	c.state.changes.Add(1)
	return nil
}

// At returns how far the clocks are ahead, in nanoseconds, at the system's monotonic time mono.
func (c *Clock) At(mono int64) (wall, monotonic int64) {
	wall, monotonic = c.ahead(mono)
	if wall != 0 || monotonic != 0 {
		c.state.reads.Add(1)
	}
	return wall, monotonic
}

// ahead is like At, but is not counted as a read.
func (c *Clock) ahead(mono int64) (wall, monotonic int64) {
	for {
		changes := c.state.changes.Load()
		rate := math.Float64frombits(c.state.rate.Load())
		// A read may have started before the update that it sees.
		drifted := int64(rate * float64(max(0, mono-c.state.since.Load())))
		wall, monotonic = c.state.wall.Load()+drifted, c.state.monotonic.Load()+drifted
		if changes%2 == 0 && c.state.changes.Load() == changes {
			return wall, monotonic
		}
	}
}

// Span returns the system time after which a timer of d fires.
func (c *Clock) Span(d int64) int64 {
	if late := c.state.late.Load(); d <= math.MaxInt64-late {
		d += late
	}
	rate := math.Float64frombits(c.state.rate.Load())
	if rate == 0 {
		return d
	}
	return int64(float64(d) / (1 + rate))
}

// Looks returns how often the clock was read while it was skewed.
func (c *Clock) Looks() uint64 { return c.state.reads.Load() }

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

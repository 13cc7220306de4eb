package world

import (
	"slices"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// makeClocks gives each node its own clocks, if the binary supports that. A mirror uses those of
// its zone.
func (f *Fleet) makeClocks() {
	f.clocks = map[string]*skew.Clock{}
	for _, id := range slices.Concat(f.IDs(), f.Spares()) {
		clock, err := skew.Local()
		if err != nil {
			f.noClocks = err
			return
		}
		f.clocks[id] = clock
	}
	for i, id := range f.MirrorIDs {
		f.clocks[id] = f.clocks[nemesis.ZoneOf(i, f.IDs())]
	}
}

// Enter makes this goroutine, and those that it starts, use a node's clocks until it calls leave.
func (f *Fleet) Enter(id string) (leave func()) {
	if f.noClocks != nil {
		return func() {}
	}
	return f.clocks[id].Enter()
}

// CanShift returns an error if all nodes share one clock.
func (f *Fleet) CanShift() error { return f.noClocks }

// SetClock skews a node's clocks until the next call.
func (f *Fleet) SetClock(id string, to skew.Skew) error {
	if f.noClocks != nil {
		return f.noClocks
	}
	return f.clocks[id].Set(to)
}

// Looks returns how often a node has read a skewed clock.
func (f *Fleet) Looks(id string) uint64 {
	if f.noClocks != nil {
		return 0
	}
	return f.clocks[id].Looks()
}

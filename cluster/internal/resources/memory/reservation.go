package memory

import "example.com/gstate/tree"

// narrowUnpacking is tree.MaxUnpackingMemory for tree.Internals.NarrowMemory. Like that estimate, it never changes.
const narrowUnpacking = 2832

// reservation bounds what commands add to the state. Most of it is for unpacking, and a wide record needs
// almost four times as much for that as a narrow one. With a second bound, a state that has few wide
// records admits as many commands at once as if none could be packed.
type reservation struct {
	// wide bounds the growth by tree.Item.Memory, and narrow that by tree.Internals.NarrowMemory.
	wide, narrow int64
}

// reservationOf returns the reservation for a growth of gross bytes, of which the given part is for unpacking.
func reservationOf(gross, unpacking int64) reservation {
	return reservation{gross, gross - unpacking + unpacking*narrowUnpacking/tree.MaxUnpackingMemory}
}

func (r reservation) plus(other reservation) reservation {
	return reservation{r.wide + other.wide, r.narrow + other.narrow}
}

func (r reservation) negated() reservation { return reservation{-r.wide, -r.narrow} }

// bytes returns the most that the commands add to u.State. No state counts more than its narrow estimate.
func (r reservation) bytes(u Usage) int64 { return min(r.wide, r.narrow+u.wideSavings) }

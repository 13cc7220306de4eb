package recipe

import (
	"encoding/base32"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"example.com/gstate/tree"
)

// arrival is what an instance found when it joined. It tells a surge deploy, which starts the new instances
// first, from a deploy that stops the old ones first.
type arrival struct {
	// at is the time of the join, by the instance's clock.
	at time.Time
	// fleet is the number of instances among which the partitions were divided, or 0. As long as that many are
	// running, no replacement is missing.
	fleet int
	// window is how long fleet is valid.
	window time.Duration
	// requests counts the instance's requests for partitions, so that each changes the entry. It wraps around.
	requests int
}

// arrivalIn returns the arrival of an instance that joins now.
func arrivalIn(o *ownership, grace time.Duration) arrival {
	a := arrival{at: time.Now(), window: grace}
	if owners, owned, _ := o.shares(); owned > 0 {
		// Partitions without an owner count as instances that have left.
		a.fleet = (owners*len(o.claims) + owned/2) / owned
	}
	// A surge deploy may start the next instance while the partitions of the last old one are still on their way.
	for _, i := range o.instances {
		if known := i.arrival; known.fleet > 0 && a.fleet > len(o.instances) && len(o.instances) >= known.fleet && a.at.Sub(known.at) < known.window {
			a.fleet = len(o.instances)
		}
	}
	// Instances that start within one grace period belong to one deploy, and do not replace each other later.
	if slices.ContainsFunc(o.instances, func(i instance) bool { return a.at.Sub(i.arrival.at) > grace }) {
		a.window = max(grace, surgeWindow)
	}
	return a
}

// An entry stores its arrival in the field "owner", where earlier releases store a result of crypto/rand.Text.
// The arrival has the same alphabet, by which feature level 4 recognizes the entry, and the same length, so
// that as many instances fit in the room beyond a limit. arrivalPrefix tells the two apart. It is followed
// by these big-endian numbers in base 32:
//
//	at (6 bytes, Unix milliseconds), fleet (2 bytes), window (4 bytes, milliseconds), requests (1 byte)
const (
	arrivalPrefix = "JOIN2"
	arrivalBytes  = 13
)

var arrivalEncoding = base32.StdEncoding.WithPadding(base32.NoPadding)

// encode returns the value of the field "owner".
func (a arrival) encode() string {
	data := binary.BigEndian.AppendUint64(nil, uint64(a.at.UnixMilli())<<16|uint64(min(a.fleet, math.MaxUint16)))
	data = binary.BigEndian.AppendUint32(data, uint32(min(a.window.Milliseconds(), math.MaxUint32)))
	return arrivalPrefix + arrivalEncoding.EncodeToString(append(data, byte(a.requests)))
}

// arrivalOf returns the arrival that an entry records, or zero.
func arrivalOf(entry tree.Item) arrival {
	owner, _ := entry.Child("owner")
	text, marked := strings.CutPrefix(owner.Value().Str(), arrivalPrefix)
	data, err := arrivalEncoding.DecodeString(text)
	if !marked || err != nil || len(data) != arrivalBytes {
		return arrival{}
	}
	return arrival{
		at:       time.UnixMilli(int64(binary.BigEndian.Uint64(data) >> 16)),
		fleet:    int(binary.BigEndian.Uint16(data[6:])),
		window:   time.Duration(binary.BigEndian.Uint32(data[8:])) * time.Millisecond,
		requests: int(data[12]),
	}
}

package visibility

import (
	"math/rand/v2"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

const unevenLatencyName = "uneven-latency"

// The delays to choose from. A round trip stays below world.Heartbeat, so that the leader usually remains.
var (
	diskDelays = []time.Duration{0, 0, 0, 10 * time.Millisecond, 40 * time.Millisecond, 150 * time.Millisecond}
	linkDelays = []time.Duration{time.Millisecond, time.Millisecond, time.Millisecond, 10 * time.Millisecond, 60 * time.Millisecond}
)

// unevenLatency gives each disk and each direction of each link between members its own delay, which lasts until
// the next Start. Another fault of a disk or a link replaces that delay.
type unevenLatency struct{ fleet *world.Fleet }

func (unevenLatency) Name() string       { return unevenLatencyName }
func (unevenLatency) Kind() nemesis.Kind { return nemesis.Latency }
func (unevenLatency) Available() error   { return nil }

func (unevenLatency) Lasts(time.Duration) (least, most time.Duration) { return 0, 0 }

func (u unevenLatency) Start(target nemesis.Target) (string, error) {
	u.set(func(delays []time.Duration) time.Duration { return pick(target.Random, delays) })
	return "", nil
}

func (unevenLatency) Stop(nemesis.Target) (string, error) { return "", nil }

func (u unevenLatency) Heal() error {
	u.set(func(delays []time.Duration) time.Duration { return delays[0] })
	return nil
}

func (u unevenLatency) set(choose func([]time.Duration) time.Duration) {
	for _, id := range u.fleet.IDs() {
		if store := u.fleet.Stores[id]; store != nil {
			store.Delay(choose(diskDelays))
		}
		for _, other := range u.fleet.Others(id) {
			u.fleet.Net.Delay(id, other, choose(linkDelays))
		}
	}
}

func pick(random *rand.Rand, delays []time.Duration) time.Duration {
	return delays[random.IntN(len(delays))]
}

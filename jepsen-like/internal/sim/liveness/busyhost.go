package liveness

import (
	"errors"
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/jepsen-like/overlay/skew"
)

const busyHostName = "busy-host"

// yieldMax is how long a leader on a busy host may stay in office if all other members are healthy.
const yieldMax = 20 * time.Second

// busyHost makes a member wait for a CPU, as beside a service under load. Its timers fire late, and it reads
// each message late.
type busyHost struct {
	fleet *world.Fleet
	links nemesis.Links
	// node is empty unless the fault is in place.
	node string
}

func (b *busyHost) Name() string       { return busyHostName }
func (b *busyHost) Kind() nemesis.Kind { return nemesis.Node }
func (b *busyHost) Available() error   { return b.fleet.CanShift() }

func (b *busyHost) Lasts(time.Duration) (least, most time.Duration) { return yieldMax, yieldMax }

func (b *busyHost) Start(target nemesis.Target) (string, error) {
	b.node = target.Node
	delay := time.Duration(30+target.Random.IntN(70)) * time.Millisecond
	return fmt.Sprint(delay), b.set(delay)
}

func (b *busyHost) Stop(nemesis.Target) (string, error) { return "", b.Heal() }

func (b *busyHost) Heal() error {
	if b.node == "" {
		return nil
	}
	defer func() { b.node = "" }()
	return b.set(0)
}

func (b *busyHost) set(delay time.Duration) error {
	err := b.fleet.SetClock(b.node, skew.Skew{Late: delay})
	for _, other := range b.fleet.IDs() {
		if other != b.node {
			err = errors.Join(err, b.links.SetLink(other, b.node, nemesis.Link{Delay: delay, Jitter: delay}))
		}
	}
	return err
}

// checkBusyHost requires that a busy host does not lead, if that has been the only fault for long enough.
func (l *Scenario) checkBusyHost(lasting []nemesis.Nemesis) {
	if len(lasting) != 1 || l.Run.Virtual < yieldMax {
		return
	}
	if busy, ok := lasting[0].(*busyHost); ok {
		if leader, _ := l.Leader(); leader == busy.node {
			l.Violate("a leader on a busy host hands over", "%s still leads after %v; want an idle voter to lead", leader, l.Run.Virtual)
		}
	}
}

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// Links is a network whose one-way links between nodes can fail.
type Links interface {
	// IDs returns all nodes.
	IDs() []string
	// Supports returns an error if links cannot behave like link.
	Supports(link Link) error
	// SetLink sets the behavior of the link from one node to another until the next call. The zero
	// Link is healthy.
	SetLink(from, to string, link Link) error
	// Touched returns how many packets or messages faults have dropped, delayed, duplicated or
	// changed.
	Touched() uint64
}

// Link describes the faults of a one-way link.
type Link struct {
	// Cut silently drops everything, including packets in flight.
	Cut bool
	// Delay is added to every packet, and Jitter is the largest extra delay. Order is preserved.
	Delay, Jitter time.Duration
	// The probabilities, from 0 to 1, that a packet is lost, duplicated, reordered or has a bit
	// flipped.
	Loss, Duplicate, Reorder, Corrupt float64
	// Reset is the probability that a packet resets its connection. The receiver sees the reset
	// first, and the sender when it next sends.
	Reset float64
	// BytesPerSecond limits the bandwidth. 0 means no limit.
	BytesPerSecond int
}

// OfNetwork returns the network faults.
func OfNetwork(links Links) []Nemesis {
	base := func(name string) linkFault { return linkFault{identity{name, Network}, links, 0} }
	return []Nemesis{
		&Partition{base(PartitionOneName), cutOne},
		&Partition{base(PartitionHalvesName), cutHalves},
		&Partition{base(PartitionRingName), cutRing},
		&Partition{base(PartitionBridgeName), cutBridge},
		&Partition{base(PartitionOneWayName), cutOneWay},
		&Flapping{linkFault: base(PartitionFlappingName)},
		&Weather{base(LinkSlowName), drawSlow},
		&Weather{base(LinkLossyName), func(r *rand.Rand) Link { return Link{Loss: chance(r, 10, 50)} }},
		&Weather{base(LinkDuplicatingName), func(r *rand.Rand) Link { return Link{Duplicate: chance(r, 30, 100)} }},
		&Weather{base(LinkReorderingName), func(r *rand.Rand) Link { return Link{Reorder: chance(r, 10, 60)} }},
		&Weather{base(LinkCorruptingName), func(r *rand.Rand) Link { return Link{Corrupt: chance(r, 5, 40)} }},
		&Weather{base(LinkResettingName), func(r *rand.Rand) Link { return Link{Reset: chance(r, 2, 20)} }},
		&Weather{base(LinkNarrowName), drawNarrow},
	}
}

// route is one direction between two nodes.
type route struct{ from, to string }

// routes returns all directions between the nodes.
func routes(ids []string) []route {
	return slices.DeleteFunc(oneWay(ids, ids), func(r route) bool { return r.from == r.to })
}

// linkFault is the base of all network faults.
type linkFault struct {
	identity
	links Links
	// touched is the result of Touched when the fault started.
	touched uint64
}

// begin sets the links at the start of a fault.
func (w *linkFault) begin(hit []route, link Link) error {
	w.touched = w.links.Touched()
	return w.set(hit, link)
}

func (w *linkFault) set(hit []route, link Link) error {
	return each(hit, func(r route) error { return w.links.SetLink(r.from, r.to, link) })
}

// Stop repairs all links. The effect is the number of packets affected.
func (w *linkFault) Stop(Target) (string, error) {
	n := w.links.Touched() - w.touched
	return effectIf(n > 0, fmt.Sprintf("%d packets affected", n)), w.Heal()
}

// Heal repairs all links.
func (w *linkFault) Heal() error { return w.set(routes(w.links.IDs()), Link{}) }

// The names of the partitions.
const (
	PartitionOneName      = "partition-one"
	PartitionHalvesName   = "partition-halves"
	PartitionRingName     = "partition-ring"
	PartitionBridgeName   = "partition-bridge"
	PartitionOneWayName   = "partition-one-way"
	PartitionFlappingName = "partition-flapping"
)

// The names of two faults that only simulations have. Both cut all links from a node.
const (
	DeceptionName   = "deception"
	LostRepliesName = "lost-replies"
)

// Parts reports whether the event starts a network partition.
func Parts(event history.Event) bool {
	switch event.Function {
	case PartitionOneName, PartitionHalvesName, PartitionRingName, PartitionBridgeName, PartitionOneWayName, PartitionFlappingName,
		DeceptionName, LostRepliesName:
		return true
	}
	return false
}

// ErrTooFewNodes is matched by the error for a partition shape that needs more nodes.
var ErrTooFewNodes = errors.New("too few nodes")

// minRing is the smallest ring with a cut link. Among three nodes, all are neighbors.
const minRing = 4

// shape chooses the routes that a partition cuts, and describes them. ids has the target first and
// the other nodes in random order.
type shape func(ids []string, random *rand.Rand) (cut []route, detail string)

// Partition cuts links between nodes.
type Partition struct {
	linkFault
	shape shape
}

// Available returns nil if links can be cut and there are enough nodes for the shape.
func (p *Partition) Available() error {
	if p.name == PartitionRingName && len(p.links.IDs()) < minRing {
		return fmt.Errorf("%w: a ring needs %d", ErrTooFewNodes, minRing)
	}
	return p.links.Supports(Link{Cut: true})
}

// Lasts usually exceeds an election, so that the isolated nodes miss writes.
func (p *Partition) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 2, period * 3 / 2
}

// Start cuts the links.
func (p *Partition) Start(target Target) (string, error) {
	cut, detail := p.shape(order(p.links.IDs(), target), target.Random)
	return detail, p.begin(cut, Link{Cut: true})
}

// order returns the nodes with the target first, and the others shuffled.
func order(ids []string, target Target) []string {
	ordered := slices.Clone(ids)
	target.Random.Shuffle(len(ordered), func(i, j int) { ordered[i], ordered[j] = ordered[j], ordered[i] })
	at := slices.Index(ordered, target.Node)
	ordered[0], ordered[at] = ordered[at], ordered[0]
	return ordered
}

// cutOne isolates the first node.
func cutOne(ids []string, _ *rand.Rand) ([]route, string) {
	return between(ids[:1], ids[1:]), ""
}

// cutHalves leaves the first node on the smaller side.
func cutHalves(ids []string, _ *rand.Rand) ([]route, string) {
	few := (len(ids) - 1) / 2
	return between(ids[:few], ids[few:]), sides(ids[:few], ids[few:])
}

// cutRing connects each node only to its neighbors in a ring, so that each sees a different
// majority.
func cutRing(ids []string, _ *rand.Rand) ([]route, string) {
	size := len(ids)
	// neighbors is the number of connected nodes on each side.
	neighbors := (size/2 + 1) / 2
	var cut []route
	for i, from := range ids {
		for step := neighbors + 1; step < size-neighbors; step++ {
			cut = append(cut, route{from, ids[(i+step)%size]})
		}
	}
	return cut, strings.Join(ids, "-")
}

// cutBridge makes the first node the only connection between two halves.
func cutBridge(ids []string, _ *rand.Rand) ([]route, string) {
	others := ids[1:]
	half := len(others) / 2
	return between(others[:half], others[half:]), sides(others[:half], others[half:])
}

// cutOneWay cuts all links to the first node, or all links from it.
func cutOneWay(ids []string, random *rand.Rand) ([]route, string) {
	if random.IntN(2) == 0 {
		return oneWay(ids[1:], ids[:1]), "cannot receive"
	}
	return oneWay(ids[:1], ids[1:]), "cannot send"
}

// between returns both directions between two groups.
func between(some, others []string) []route {
	return append(oneWay(some, others), oneWay(others, some)...)
}

func oneWay(from, to []string) []route {
	var all []route
	for _, f := range from {
		for _, t := range to {
			all = append(all, route{f, t})
		}
	}
	return all
}

// sides formats two groups for the history, as in "a | b c".
func sides(some, others []string) string {
	return fmt.Sprintf("%s | %s", strings.Join(some, " "), strings.Join(others, " "))
}

// The range of intervals between Flapping's changes. The heartbeat timeout is 300 to 600 ms, so
// these intervals start elections that the next change disrupts.
const (
	flapLeast = 90 * time.Millisecond
	flapMost  = 600 * time.Millisecond
)

// Flapping repeatedly isolates and reconnects a node.
type Flapping struct {
	linkFault
	changes background
}

// Available returns nil if links can be cut.
func (f *Flapping) Available() error { return f.links.Supports(Link{Cut: true}) }

// Lasts allows for several changes.
func (f *Flapping) Lasts(period time.Duration) (least, most time.Duration) {
	return period, 2 * period
}

// Start isolates the node and starts flapping.
func (f *Flapping) Start(target Target) (string, error) {
	cut, _ := cutOne(order(f.links.IDs(), target), target.Random)
	if err := f.begin(cut, Link{Cut: true}); err != nil {
		return "", err
	}
	f.changes.begin(func(ctx context.Context) error { return f.flap(ctx, cut, target.Random) })
	return "", nil
}

// flap changes the links until ctx is done.
func (f *Flapping) flap(ctx context.Context, hit []route, random *rand.Rand) error {
	for isolated := false; ; isolated = !isolated {
		if !wait.For(ctx, flapLeast+time.Duration(random.Int64N(int64(flapMost-flapLeast)))) {
			return nil
		}
		if err := f.set(hit, Link{Cut: isolated}); err != nil {
			return fmt.Errorf("flapping: %w", err)
		}
	}
}

// Stop ends the flapping and reconnects the node.
func (f *Flapping) Stop(target Target) (string, error) {
	problem := f.changes.end()
	effect, err := f.linkFault.Stop(target)
	return effect, errors.Join(problem, err)
}

// Heal ends the flapping and repairs all links.
func (f *Flapping) Heal() error { return errors.Join(f.changes.end(), f.linkFault.Heal()) }

// The names of the faults that degrade links.
const (
	LinkSlowName        = "link-slow"
	LinkLossyName       = "link-lossy"
	LinkDuplicatingName = "link-duplicating"
	LinkReorderingName  = "link-reordering"
	LinkCorruptingName  = "link-corrupting"
	LinkResettingName   = "link-resetting"
	LinkNarrowName      = "link-narrow"
)

// Weather degrades links without cutting them: those of one node, or all.
type Weather struct {
	linkFault
	draw func(*rand.Rand) Link
}

// Available returns nil if the network supports the fault.
func (w *Weather) Available() error { return w.links.Supports(w.draw(rand.New(rand.NewPCG(0, 0)))) }

// Start degrades the links.
func (w *Weather) Start(target Target) (string, error) {
	ids := w.links.IDs()
	hit, where := routes(ids), "on all links"
	if target.Random.IntN(2) == 0 {
		hit, _ = cutOne(order(ids, target), target.Random)
		where = "on its links"
	}
	link := w.draw(target.Random)
	return fmt.Sprintf("%v %s", link, where), w.begin(hit, link)
}

// drawSlow includes delays at which a leader loses its lease.
func drawSlow(random *rand.Rand) Link {
	return Link{Delay: millis(random, 5, 60), Jitter: millis(random, 5, 60)}
}

func millis(random *rand.Rand, least, most int) time.Duration {
	return time.Duration(least+random.IntN(most-least)) * time.Millisecond
}

// chance returns a probability in whole percent.
func chance(random *rand.Rand, least, most int) float64 {
	return float64(least+random.IntN(most-least)) / 100
}

// drawNarrow includes bandwidths at which a snapshot transfer outlasts the fault.
func drawNarrow(random *rand.Rand) Link {
	return Link{BytesPerSecond: (10 + random.IntN(190)) << 10}
}

// String describes the link's faults, as in "delay 20ms, jitter 5ms".
func (l Link) String() string {
	var wrong []string
	say := func(is bool, format string, value any) {
		if is {
			wrong = append(wrong, fmt.Sprintf(format, value))
		}
	}
	say(l.Cut, "%s", "cut")
	say(l.Delay > 0, "delay %v", l.Delay)
	say(l.Jitter > 0, "jitter %v", l.Jitter)
	say(l.Loss > 0, "loss %.0f%%", 100*l.Loss)
	say(l.Duplicate > 0, "duplicates %.0f%%", 100*l.Duplicate)
	say(l.Reorder > 0, "reorders %.0f%%", 100*l.Reorder)
	say(l.Corrupt > 0, "corrupts %.0f%%", 100*l.Corrupt)
	say(l.Reset > 0, "resets %.0f%%", 100*l.Reset)
	say(l.BytesPerSecond > 0, "%d bytes per second", l.BytesPerSecond)
	return strings.Join(wrong, ", ")
}

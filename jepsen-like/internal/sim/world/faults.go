package world

import (
	"errors"
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// ownFaults returns the faults that only simulated nodes can have, or that need the precise timing
// of virtual time.
func ownFaults(f *Fleet, l *Links) []nemesis.Nemesis {
	return []nemesis.Nemesis{&blackout{fleet: f}, &lostReplies{links: l}, &deception{fleet: f, links: l}}
}

const blackoutName = "blackout"

// blackout kills all nodes at once and restarts them.
type blackout struct {
	fleet *Fleet
	// ended counts the nodes that were running.
	ended int
}

func (b *blackout) Name() string       { return blackoutName }
func (b *blackout) Kind() nemesis.Kind { return nemesis.Node }
func (b *blackout) Available() error   { return nil }

func (b *blackout) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 8, period / 2
}

func (b *blackout) Start(nemesis.Target) (string, error) {
	b.ended = 0
	var problems []error
	for _, id := range b.fleet.IDs() {
		if b.fleet.Running(id) {
			b.ended++
		}
		problems = append(problems, b.fleet.Kill(id))
	}
	return "", errors.Join(problems...)
}

func (b *blackout) Stop(nemesis.Target) (string, error) {
	return fmt.Sprintf("%d nodes killed", b.ended), b.Heal()
}

func (b *blackout) Heal() error {
	return nemesis.StartTogether(b.fleet, b.fleet.IDs())
}

// lostReplies delivers messages to a node but holds its responses until the connections are reset.
// Its peers must then resend work that is already done.
type lostReplies struct {
	links *Links
	// before is the result of Touched when the fault started.
	before uint64
}

func (r *lostReplies) Name() string       { return nemesis.LostRepliesName }
func (r *lostReplies) Kind() nemesis.Kind { return nemesis.Network }
func (r *lostReplies) Available() error   { return nil }

func (r *lostReplies) Lasts(period time.Duration) (least, most time.Duration) {
	return 10 * time.Millisecond, period / 2
}

func (r *lostReplies) Start(target nemesis.Target) (string, error) {
	r.before = r.links.Touched()
	return "", r.links.setFrom(target.Node, nemesis.Link{Cut: true})
}

func (r *lostReplies) Stop(target nemesis.Target) (string, error) {
	for _, other := range r.links.others(target.Node) {
		r.links.net.Reset(target.Node, other)
	}
	return touchedSince(r.links, r.before, "lost"), r.links.setFrom(target.Node, nemesis.Link{})
}

func (r *lostReplies) Heal() error { return r.links.healAll() }

// deception hides from a leader that it was deposed. Its incoming messages are delayed more and
// more, slowly enough that its lease never expires. Then it is cut off, and keeps receiving old
// acknowledgements. A read that trusts the lease is now stale.
type deception struct {
	fleet  *Fleet
	links  *Links
	before uint64
}

func (d *deception) Name() string       { return nemesis.DeceptionName }
func (d *deception) Kind() nemesis.Kind { return nemesis.Network }
func (d *deception) Available() error   { return nil }

func (d *deception) Lasts(time.Duration) (least, most time.Duration) {
	return 2 * d.fleet.Run.Heartbeat, 6 * d.fleet.Run.Heartbeat
}

func (d *deception) Start(target nemesis.Target) (string, error) {
	d.before = d.links.Touched()
	heartbeat := d.fleet.Run.Heartbeat
	step := heartbeat / 6
	for late := step; late < 2*heartbeat; late += step {
		if err := d.links.setTo(target.Node, nemesis.Link{Delay: late}); err != nil {
			return "", err
		}
		time.Sleep(step)
	}
	return "", d.links.setFrom(target.Node, nemesis.Link{Cut: true})
}

func (d *deception) Stop(target nemesis.Target) (string, error) {
	err := errors.Join(d.links.setTo(target.Node, nemesis.Link{}), d.links.setFrom(target.Node, nemesis.Link{}))
	return touchedSince(d.links, d.before, "delayed"), err
}

func (d *deception) Heal() error { return d.links.healAll() }

// touchedSince describes how many messages were affected since before, or returns "" if none was.
func touchedSince(l *Links, before uint64, how string) string {
	if n := l.Touched() - before; n > 0 {
		return fmt.Sprintf("%d messages %s", n, how)
	}
	return ""
}

func (l *Links) others(id string) []string {
	var others []string
	for _, other := range l.ids {
		if other != id {
			others = append(others, other)
		}
	}
	return others
}

// setFrom sets all links from a node, and setTo all links to it.
func (l *Links) setFrom(id string, link nemesis.Link) error {
	var problems []error
	for _, other := range l.others(id) {
		problems = append(problems, l.SetLink(id, other, link))
	}
	return errors.Join(problems...)
}

func (l *Links) setTo(id string, link nemesis.Link) error {
	var problems []error
	for _, other := range l.others(id) {
		problems = append(problems, l.SetLink(other, id, link))
	}
	return errors.Join(problems...)
}

func (l *Links) healAll() error {
	var problems []error
	for _, id := range l.ids {
		problems = append(problems, l.setFrom(id, nemesis.Link{}))
	}
	return errors.Join(problems...)
}

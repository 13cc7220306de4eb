package nemesis

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// The names of the faults of mirrors.
const (
	mirrorPrefix        = "mirror-"
	MirrorKillName      = mirrorPrefix + KillName
	MirrorRestartName   = mirrorPrefix + RestartName
	MirrorPauseName     = mirrorPrefix + PauseName
	MirrorPartitionName = mirrorPrefix + "partition"
)

// HitsMirror reports whether the fault with this name hits only mirrors.
func HitsMirror(name string) bool { return strings.HasPrefix(name, mirrorPrefix) }

// Mirrored is a cluster with mirrors. The methods of Services also accept their IDs, but IDs
// returns only the members.
type Mirrored interface {
	Services
	// Mirrors returns the IDs of the mirrors.
	Mirrors() []string
}

// OfMirrors returns the faults of a cluster's mirrors, or nil if it has none.
func OfMirrors(cluster Mirrored, links *ZonedLinks) []Nemesis {
	if len(cluster.Mirrors()) == 0 {
		return nil
	}
	mirrors := onlyMirrors{cluster}
	return []Nemesis{
		ofMirror{NewKill(mirrors)}, ofMirror{NewRestart(mirrors)}, ofMirror{NewPause(mirrors)},
		&mirrorPartition{identity: identity{MirrorPartitionName, Mirror}, mirrors: mirrors, links: links},
	}
}

// onlyMirrors presents the mirrors to a fault as the whole cluster.
type onlyMirrors struct{ Mirrored }

func (m onlyMirrors) IDs() []string { return m.Mirrors() }

// ofMirror turns a fault of a node into one of a mirror.
type ofMirror struct{ Nemesis }

func (f ofMirror) Name() string { return mirrorPrefix + f.Nemesis.Name() }
func (f ofMirror) Kind() Kind   { return Mirror }

// mirrorPartition cuts a mirror off from some or all members, in one direction or both.
type mirrorPartition struct {
	identity
	mirrors Nodes
	links   *ZonedLinks
	ran     bool
}

func (p *mirrorPartition) Available() error { return p.links.Supports(Link{Cut: true}) }

// Lasts often exceeds the timeout after which a mirror switches to another member.
func (p *mirrorPartition) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 2, 2 * period
}

func (p *mirrorPartition) Start(target Target) (string, error) {
	p.ran = p.mirrors.Running(target.Node)
	ids := p.links.IDs()
	var members []string
	for _, i := range target.Random.Perm(len(ids))[target.Random.IntN(len(ids)):] {
		members = append(members, ids[i])
	}
	mirror := []string{target.Node}
	cut, how := between(mirror, members), "cut off from"
	switch target.Random.IntN(4) {
	case 0:
		cut, how = oneWay(members, mirror), "cannot receive from"
	case 1:
		cut, how = oneWay(mirror, members), "cannot send to"
	}
	return fmt.Sprintf("%s %s", how, strings.Join(members, " ")), p.links.cutOnly(cut)
}

func (p *mirrorPartition) Stop(Target) (string, error) { return effectIf(p.ran, "cut"), p.Heal() }

func (p *mirrorPartition) Heal() error { return p.links.cutOnly(nil) }

// ZoneOf returns the member beside which the mirror with this index runs. The mirror shares the
// network and clock faults of that member, but may follow any member.
func ZoneOf(mirror int, members []string) string { return members[mirror%len(members)] }

// ZonedLinks extends the faults between members to their mirrors. A partition therefore keeps its
// shape, and leaves a mirror on the side of the member that ZoneOf names. It is safe for concurrent use.
type ZonedLinks struct {
	Links
	members []string
	// mirrors has the mirrors in each member's zone.
	mirrors map[string][]string

	mu sync.Mutex
	// shared has the faults that the routes of mirrors have from their zones, and cut has the routes
	// that are cut in addition.
	shared map[route]Link
	cut    []route
}

// NewZonedLinks returns the links between members. links must connect the members and the mirrors.
func NewZonedLinks(links Links, members, mirrors []string) *ZonedLinks {
	z := &ZonedLinks{Links: links, members: members, mirrors: map[string][]string{}, shared: map[route]Link{}}
	for i, mirror := range mirrors {
		zone := ZoneOf(i, members)
		z.mirrors[zone] = append(z.mirrors[zone], mirror)
	}
	return z
}

// IDs returns the members.
func (z *ZonedLinks) IDs() []string { return z.members }

// SetLink sets the link between two members, and those between each and the other's mirrors.
func (z *ZonedLinks) SetLink(from, to string, link Link) error {
	if err := z.Links.SetLink(from, to, link); err != nil {
		return err
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	changed := slices.Concat(oneWay(z.mirrors[from], []string{to}), oneWay([]string{from}, z.mirrors[to]))
	for _, r := range changed {
		z.shared[r] = link
	}
	return z.updateLocked(changed)
}

// cutOnly cuts routes of mirrors, and undoes the previous call.
func (z *ZonedLinks) cutOnly(routes []route) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	changed := slices.Concat(z.cut, routes)
	z.cut = routes
	return z.updateLocked(changed)
}

func (z *ZonedLinks) updateLocked(routes []route) error {
	return each(routes, func(r route) error {
		link := z.shared[r]
		link.Cut = link.Cut || slices.Contains(z.cut, r)
		return z.Links.SetLink(r.from, r.to, link)
	})
}

package liveness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The names of the faults that only liveness runs have.
const (
	BalancerName        = "balancer"
	RecreateName        = "recreate"
	UpstreamRestartName = "upstream-restart"
	crawlingDiskName    = "crawling-disk"
	unequalDisksName    = "unequal-disks"
)

// livenessFaults returns the names of the faults of a liveness run. The balancer is listed three
// times, so that about half of the seeds have it, and the faults that matter most together twice.
func livenessFaults() []string {
	names := []string{BalancerName, BalancerName, BalancerName, RecreateName, UpstreamRestartName,
		RegrowthName, RegrowthName, nemesis.DiskLossName, nemesis.DiskLossName, OldDisksName, CopiesName,
		ThawName, AddressSwapName, NeighborName}
	f := &world.Fleet{World: &world.World{MirrorIDs: []string{"m1"}}}
	for _, fault := range lastingFaults(f, world.PlaceholderLinks().ZonedLinks) {
		if fault.Kind() != nemesis.Network || fault.Available() == nil {
			names = append(names, fault.Name())
		}
	}
	return names
}

// lastingFaults returns the faults that can stay in place.
func lastingFaults(f *world.Fleet, links *nemesis.ZonedLinks) []nemesis.Nemesis {
	ofMirrors := slices.DeleteFunc(nemesis.OfMirrors(f, links), func(fault nemesis.Nemesis) bool {
		return fault.Name() != nemesis.MirrorPartitionName
	})
	return slices.Concat(nemesis.OfNetwork(links), lastingDiskFaults(f), ofMirrors, []nemesis.Nemesis{nemesis.NewKill(f), &busyHost{fleet: f, links: links}})
}

func lastingDiskFaults(f *world.Fleet) []nemesis.Nemesis {
	return []nemesis.Nemesis{
		nemesis.NewSlowDisk(f), crawlingDisk{nemesis.NewSlowDisk(f), f}, unequalDisks{nemesis.NewSlowDisk(f)}, nemesis.NewHungDisk(f), nemesis.NewFullDisk(f),
	}
}

// crawlingDisk delays each fsync by 2 to 15 s. That is too slow to serve, but below the timeout
// that stops a node.
type crawlingDisk struct {
	*nemesis.SlowDisk
	fleet *world.Fleet
}

func (d crawlingDisk) Name() string { return crawlingDiskName }

func (d crawlingDisk) Start(target nemesis.Target) (string, error) {
	delay := time.Duration(2+target.Random.IntN(14)) * time.Second
	// A write that needs several syncs can exceed the timeout, so the node may stop.
	d.fleet.AllowStop(world.BadStorage, target.Node)
	return fmt.Sprint(delay), d.fleet.SetDisk(target.Node, nemesis.Disk{Delay: delay})
}

// unequalDisks names the fault of Scenario.slowAllDisks. It needs the same disks as the fault that it embeds.
type unequalDisks struct{ *nemesis.SlowDisk }

func (unequalDisks) Name() string { return unequalDisksName }

// slowAllDisks gives each voter another delay per fsync, and changes the delays up to two times. Those outside the core
// are long enough for a leader to look for a successor. Most in the core are too long for an election with
// the default heartbeat timeout, but all are short enough to serve within the probes' bounds.
func (l *Scenario) slowAllDisks() error {
	for changes := l.Random.IntN(3); ; changes-- {
		var delays []string
		for _, id := range l.IDs() {
			least := 800 * time.Millisecond
			if l.links.inCore(id) {
				least = 10 * time.Millisecond << l.Random.IntN(6)
			}
			delay := least + least*time.Duration(l.Random.IntN(100))/100
			if err := l.SetDisk(id, nemesis.Disk{Delay: delay}); err != nil {
				return err
			}
			delays = append(delays, fmt.Sprintf("%s=%v", id, delay))
		}
		if l.Record("%s %s", unequalDisksName, strings.Join(delays, " ")); changes == 0 {
			return nil
		}
		time.Sleep(time.Duration(l.Random.IntN(2000)) * time.Millisecond)
	}
}

// inject chooses the core, and starts some of the run's faults outside it. It starts few, because
// one fault of a node hides the others. Half of the cores exclude the leader.
func (l *Scenario) inject() (started []nemesis.Nemesis, err error) {
	time.Sleep(time.Duration(500+l.Random.IntN(1000)) * time.Millisecond)
	ids := l.shuffledIDs()
	leader, _ := l.Leader()
	if at, last := slices.Index(ids, leader), len(ids)-1; at >= 0 && l.Random.IntN(4) == 0 {
		ids[at], ids[last] = ids[last], ids[at]
	}
	core, outside := ids[:len(ids)/2+1], ids[len(ids)/2+1:]
	l.links.spare(core)
	l.Record("the core is %v and the leader %s", core, leader)

	// Only the first mirror shares the faults of a member. The others can reach a member that is cut off.
	zoned := nemesis.NewZonedLinks(l.links, l.IDs(), l.MirrorIDs[:min(len(l.MirrorIDs), 1)])
	all := slices.DeleteFunc(lastingFaults(l.Fleet, zoned), func(fault nemesis.Nemesis) bool {
		return !l.Has(fault.Name()) || fault.Available() != nil
	})
	l.Random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	// Any other fault may cost the leader, and Raft cannot be expected to elect one on such disks.
	if len(all) > 0 && all[0].Name() == unequalDisksName {
		return nil, l.slowAllDisks()
	}
	all = slices.DeleteFunc(all, func(fault nemesis.Nemesis) bool { return fault.Name() == unequalDisksName })
	for i, fault := range all[:min(len(all), 1+l.Random.IntN(len(outside)+1))] {
		target := nemesis.Target{Node: outside[i%len(outside)], Random: rand.New(rand.NewPCG(l.Random.Uint64(), 0))}
		switch fault.Name() {
		case nemesis.PartitionBridgeName:
			target.Node = core[0]
		case nemesis.MirrorPartitionName:
			target.Node = l.MirrorIDs[l.Random.IntN(len(l.MirrorIDs))]
		}
		started = append(started, fault)
		detail, err := fault.Start(target)
		if err != nil {
			return started, err
		}
		l.Record("%s %s %s", fault.Name(), target.Node, detail)
		time.Sleep(time.Duration(l.Random.IntN(1000)) * time.Millisecond)
	}
	return started, nil
}

// lastingLinks are the links of a liveness run. They ignore faults within the core, and record all
// others.
type lastingLinks struct {
	nemesis.Links
	fleet *world.Fleet
	// balanced is set if the mirrors reach only the load balancer.
	balanced bool

	mu struct {
		sync.Mutex
		// core has all members until the faults begin.
		core []string
		// faulty holds both directions of each link that has had a fault.
		faulty map[[2]string]bool
	}
}

func newLastingLinks(f *world.Fleet, balanced bool) (*lastingLinks, error) {
	all, err := world.NewLinks(f)
	if err != nil {
		return nil, err
	}
	l := &lastingLinks{Links: all.Links, fleet: f, balanced: balanced && len(f.MirrorIDs) > 0}
	l.mu.core, l.mu.faulty = f.IDs(), map[[2]string]bool{}
	for _, mirror := range f.MirrorIDs {
		for _, member := range f.IDs() {
			if l.balanced {
				f.Net.Cut(mirror, member)
			}
		}
	}
	return l, nil
}

// SetLink implements nemesis.Links.
func (l *lastingLinks) SetLink(from, to string, link nemesis.Link) error {
	if l.inCore(from) && l.inCore(to) || l.balanced && (l.fleet.IsMirror(from) || l.fleet.IsMirror(to)) {
		return nil
	}
	l.mu.Lock()
	l.mu.faulty[[2]string{from, to}], l.mu.faulty[[2]string{to, from}] = true, true
	l.mu.Unlock()
	return l.Links.SetLink(from, to, link)
}

func (l *lastingLinks) spare(core []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.core = core
}

func (l *lastingLinks) core() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.core
}

func (l *lastingLinks) inCore(id string) bool { return slices.Contains(l.core(), id) }

// outside returns the members outside the core.
func (l *lastingLinks) outside() []string { return slices.DeleteFunc(l.fleet.IDs(), l.inCore) }

// sound reports whether the link between two nodes has had no fault.
func (l *lastingLinks) sound(a, b string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.faulty[[2]string{a, b}]
}

// restartMax bounds the interruption of a mirror whose member shuts down gracefully. No timeout
// needs to pass for it.
const restartMax = 2 * time.Second

// restartUpstream gracefully restarts the member that the first mirror follows, if the run has
// that fault.
func (l *Scenario) restartUpstream(ctx context.Context) error {
	if !l.Has(UpstreamRestartName) || len(l.MirrorIDs) == 0 || !l.AwaitAllReady() {
		return nil
	}
	mirror := l.Node(l.MirrorIDs[0])
	member := mirror.Status().Upstream
	l.Record("%s %s", UpstreamRestartName, member)
	if err := l.End(member); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, restartMax)
	defer cancel()
	if _, err := mirror.Read(ctx); err != nil {
		l.Violate("a mirror moves on when its member shuts down", "%s served no read for %v after %s had stopped: %v; want it to follow another member", l.MirrorIDs[0], restartMax, member, err)
	}
	err := l.Start(member)
	l.AwaitAllReady()
	return err
}

// recreate uses the cluster, and then bootstraps another one with the same names on a quorum of
// emptied disks. It returns the nodes that keep their state: the other members, which are down,
// and the mirrors, which are paused.
func (l *Scenario) recreate(ctx context.Context) (survivors []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, id := range l.NodeIDs() {
		for i := range 1 + l.Random.IntN(4) {
			if _, err := l.Node(id).Set(ctx, tree.Path{"earlier", id}, i); err != nil {
				return nil, fmt.Errorf("writing through %s without faults: %w", id, err)
			}
		}
	}
	ids := l.IDs()
	emptied := ids[:len(ids)/2+1]
	survivors = slices.Concat(ids[len(emptied):], l.MirrorIDs)
	l.Record("%s on %v", RecreateName, emptied)
	for _, id := range survivors {
		l.setExempt(id, true)
	}
	for _, mirror := range l.MirrorIDs {
		l.Net.Pause(mirror)
	}
	if err := errors.Join(l.Each(ids, l.Kill), l.Each(emptied, l.EmptyDisk)); err != nil {
		return nil, err
	}
	l.ForgetRaftHistory()
	return survivors, errors.Join(l.Init(emptied[0]), l.Each(emptied, l.Start))
}

// returnSurvivors lets the nodes of the earlier cluster meet the new one, whose log may by then be
// shorter or longer than theirs. Each must stop, and is then restarted without its state.
func (l *Scenario) returnSurvivors(ctx context.Context, survivors []string) (err error) {
	if len(survivors) == 0 {
		return nil
	}
	world.Sleep(ctx, time.Duration(500+l.Random.IntN(5000))*time.Millisecond)
	l.Record("%v return", survivors)
	l.AllowStop(world.ForeignData, survivors...)
	returned, safety := map[string]*cluster.Node{}, l.Safety
	l.Safety = nil // their logs are not of this cluster
	for _, id := range survivors {
		l.Net.Resume(id)
		err = errors.Join(err, l.Start(id))
		returned[id] = l.Node(id)
	}
	l.Safety = safety
	ctx, cancel := context.WithTimeout(ctx, ProgressMax)
	defer cancel()
	for _, id := range survivors {
		if node := returned[id]; node != nil {
			select {
			case <-node.Done():
			case <-ctx.Done():
			}
			if !errors.Is(node.Err(), cluster.ErrWrongIdentity) {
				l.Violate("a node with the state of another cluster stops", "%s has the error %v and the role %s after %v; want %v", id, node.Err(), node.Status().Role, ProgressMax, cluster.ErrWrongIdentity)
			}
		}
	}
	members := slices.DeleteFunc(slices.Clone(survivors), l.IsMirror)
	err = errors.Join(err, l.Each(survivors, l.Kill), l.Each(members, l.EmptyDisk))
	for _, id := range survivors {
		l.Readmit(id)
	}
	err = errors.Join(err, l.Each(survivors, l.Start))
	l.AwaitAllReady()
	for _, id := range survivors {
		l.setExempt(id, false)
	}
	return err
}

func (l *Scenario) setExempt(id string, exempt bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.exempt[id] = exempt
}

func (l *Scenario) isExempt(id string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.exempt[id]
}

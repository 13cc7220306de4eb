package members

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// This file uses no other test file, and sets zones by reflection, so that it also runs on the releases.

// speedPoint is a cluster of a, b and c, each in a zone of that name, in which c leads at first. Times are in
// milliseconds. Disks and links that are not mentioned take 2.
type speedPoint struct {
	name string
	// flushes returns the flush times of a, b and c at a second of the run.
	flushes func(second int, leader string) [3]int
	// far is the one-way latency between a and the others, and near that between b and c.
	far, near int
	// away, if set, is the latency between c and the others instead.
	away int
	// writer is the member of the client. The default is b.
	writer string
	// prefer compares a preference for a with no preference. leads requires that a leads in the end.
	prefer, leads bool
	// zones, if set, replaces a in the preference.
	zones string
	// busy returns the scheduling delays of a, b and c at a second of the run, and stall applies them.
	busy  func(second int, leader string) [3]int
	stall func(cfg *cluster.Config, stall func())
	// stays requires that c leads throughout, and yields that it hands over once. Otherwise there may be
	// up to mostElections, by default 6.
	stays, yields bool
	mostElections uint64
	// least is the number of writes that the point must reach, apart from those of the releases.
	least int
	// fast includes the point in the fast tier.
	fast bool
}

func steadyFlushes(a, b, c int) func(int, string) [3]int {
	return func(int, string) [3]int { return [3]int{a, b, c} }
}

// flushOfA makes the disk of a take flush whenever slow returns true.
func flushOfA(flush int, slow func(second int, leader string) bool) func(int, string) [3]int {
	return func(second int, leader string) (flushes [3]int) {
		if slow(second, leader) {
			flushes[0] = flush
		}
		return flushes
	}
}

// speedPoints returns points on both sides of each threshold of the leadership policy.
func speedPoints() (points []speedPoint) {
	add := func(p speedPoint, format string, args ...any) {
		p.name = fmt.Sprintf(format, args...)
		points = append(points, p)
	}
	for _, f := range [][2]int{
		{2900, 2}, {3300, 2}, {3300, 350}, {3300, 1900}, {4500, 900}, {10000, 2}, {10000, 320}, {10000, 350},
		{10000, 500}, {10000, 700}, {10000, 1100}, {10000, 1900}, {10000, 2100},
	} {
		add(speedPoint{flushes: steadyFlushes(f[1], f[1], f[0]), fast: f == [2]int{10000, 350}}, "leader=%d,followers=%d", f[0], f[1])
	}
	for _, f := range [][2]int{{2000, 2}, {500, 2}, {60, 2}, {35, 2}, {500, 100}, {2000, 400}} {
		least := 8 * 180_000 / (200 + f[1] + 8) / 10
		add(speedPoint{flushes: steadyFlushes(f[1], f[1], f[0]), yields: true, least: least, fast: f == [2]int{2000, 2}}, "leader=%d,followers=%d", f[0], f[1])
	}
	for _, f := range [][2]int{{20, 2}, {100, 40}, {300, 300}, {2000, 900}} {
		add(speedPoint{flushes: steadyFlushes(f[1], f[1], f[0]), stays: true, fast: f[0] == 100}, "leader=%d,followers=%d", f[0], f[1])
	}
	add(speedPoint{flushes: func(second int, _ string) (flushes [3]int) {
		if second%40 < 3 {
			flushes[2] = 300
		}
		return flushes
	}, stays: true}, "leader=300,during=3,of=40")
	// The links alone never move a leader without a preference, even while slow disks make it take samples.
	add(speedPoint{away: 60, stays: true}, "leader-away=60")
	add(speedPoint{flushes: steadyFlushes(40, 40, 40), away: 60, stays: true, fast: true}, "leader-away=60,disks=40")
	for _, link := range []int{40, 60, 120, 160} {
		add(speedPoint{flushes: steadyFlushes(300, 300, 10000), far: link, near: link, fast: link == 120}, "leader=10000,followers=300,links=%d", link)
	}
	add(speedPoint{flushes: steadyFlushes(220, 220, 10000), far: 145, near: 145}, "leader=10000,followers=220,links=145")
	for _, flush := range []int{2, 8, 12, 50, 320, 350, 2500} {
		add(speedPoint{flushes: steadyFlushes(flush, 2, 2), prefer: true, leads: flush <= 8}, "disk=%d", flush)
	}
	for _, flush := range []int{100, 320, 350} {
		add(speedPoint{flushes: steadyFlushes(flush, flush, flush), prefer: true, leads: flush <= 320}, "disks=%d", flush)
	}
	for _, f := range [][3]int{{2500, 17, 23}, {2500, 1, 23}, {2500, 4, 23}, {2500, 30, 70}, {300, 17, 23}, {300, 2, 5}, {5000, 10, 45}} {
		stalls := flushOfA(f[0], func(second int, _ string) bool { return second%f[2] >= f[2]-f[1] })
		add(speedPoint{flushes: stalls, prefer: true, fast: f == [3]int{2500, 17, 23}}, "disk=%d,during=%d,of=%d", f[0], f[1], f[2])
	}
	for _, flush := range []int{20, 35, 300, 2500, 5000} {
		leading := flushOfA(flush, func(_ int, leader string) bool { return leader == "a" })
		add(speedPoint{flushes: leading, prefer: true, fast: flush == 2500}, "disk=%d,while-leading", flush)
	}
	add(speedPoint{flushes: flushOfA(1000, func(second int, _ string) bool { return second/30 == 1 }), prefer: true, leads: true}, "disk=1000,recovers")
	for _, far := range []int{3, 5, 30, 110, 140, 160, 220, 300} {
		add(speedPoint{far: far, prefer: true, leads: far <= 3, fast: far == 220}, "far=%d", far)
		add(speedPoint{far: far, writer: "a", prefer: true, leads: far <= 110}, "far=%d,writer=a", far)
	}
	add(speedPoint{far: 30, near: 15, writer: "a", prefer: true, leads: true, fast: true}, "far=30,near=15,writer=a")
	add(speedPoint{far: 30, near: 30, prefer: true, leads: true}, "links=30")
	for _, link := range []int{25, 35, 100} {
		add(speedPoint{far: link, near: link, writer: "c", prefer: true, leads: link <= 25}, "links=%d,writer=c", link)
	}
	return points
}

// setIfKnown sets a string field of a struct, and reports whether this release has the field.
func setIfKnown(target any, name, value string) bool {
	field := reflect.ValueOf(target).Elem().FieldByName(name)
	if field.IsValid() {
		field.SetString(value)
	}
	return field.IsValid()
}

// cpuLoad holds the mean scheduling delays of a, b and c in milliseconds.
type cpuLoad struct {
	mu     sync.Mutex
	means  [3]int
	random rand.PCG
}

func (l *cpuLoad) set(means [3]int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.means = means
}

// delay returns one wait of a member for a CPU, from nothing to twice the mean.
func (l *cpuLoad) delay(id string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(l.means[id[0]-'a']) * time.Millisecond * time.Duration(l.random.Uint64()%201) / 100
}

// run writes for three minutes, with a pause of 200 ms after each write.
func (p speedPoint) run(t *testing.T, prefer bool) (writes int, elections uint64, leader string) {
	duration := func(ms int) time.Duration { return time.Duration(max(ms, 2)) * time.Millisecond }
	var load cpuLoad
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(cmp.Or(p.writer, "b"))
		if err := node.TransferLeadership(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		c.Advance(2 * time.Second)
		var settings cluster.Settings
		if prefer && setIfKnown(&settings, "LeaderZones", cmp.Or(p.zones, "a")) {
			if _, err := node.Apply(t.Context(), cluster.SetSettings(settings)); err != nil {
				t.Fatal(err)
			}
		}
		for link, ms := range map[[2]string]int{{"a", "b"}: p.far, {"a", "c"}: max(p.far, p.away), {"b", "c"}: max(p.near, p.away)} {
			// The receiver of a message waits for a CPU before it reads and before it responds.
			c.Network().Latency(link[0], link[1], func(int) time.Duration { return duration(ms) + 2*load.delay(link[1]) })
			c.Network().Latency(link[1], link[0], func(int) time.Duration { return duration(ms) + 2*load.delay(link[0]) })
		}
		term := node.Status().Term
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		var client sync.WaitGroup
		client.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
				if _, err := node.Apply(ctx, cluster.Add(tree.Path{"n"}, 1)); err == nil {
					writes++
				}
			}
		})
		for second := 0; ctx.Err() == nil; second++ {
			var flushes [3]int
			if leader, _ = node.Leader(); p.flushes != nil {
				flushes = p.flushes(second, leader)
			}
			if p.busy != nil {
				load.set(p.busy(second, leader))
			}
			for i, id := range c.IDs() {
				c.SlowDisk(id, duration(flushes[i]))
			}
			time.Sleep(time.Second)
		}
		client.Wait()
		elections = node.Status().Term - term
	}, func(cfg *cluster.Config) {
		if setIfKnown(cfg, "Zone", cfg.ID); p.stall != nil {
			id := cfg.ID
			p.stall(cfg, func() { time.Sleep(load.delay(id)) })
		}
	})
	return writes, elections, leader
}

func TestLeadershipPolicyCostsFewWritesAtAnySpeed(t *testing.T) {
	tier.Long(t)
	sweep(t, speedPoints())
}

func sweep(t *testing.T, points []speedPoint) {
	for _, p := range points {
		if !tier.Pick(p.fast, true) {
			continue
		}
		t.Run(p.name, func(t *testing.T) {
			writes, elections, leader := p.run(t, p.prefer)
			plain, released := writes, writesOfReleases[p.name]
			if p.prefer && tier.Pick(false, true) {
				plain, _, _ = p.run(t, false)
			}
			t.Logf("%s: %d writes, %d elections, %q leads; %d without a preference, %d on the releases", p.name, writes, elections, leader, plain, released)
			if best := max(plain, released[0], released[1]); 10*writes < 8*best {
				t.Errorf("%d writes are less than 80%% of %d", writes, best)
			}
			if writes < p.least {
				t.Errorf("%d writes, want at least %d", writes, p.least)
			}
			if elections > cmp.Or(p.mostElections, 6) || p.leads && leader != "a" || p.stays && elections > 0 || p.yields && elections != 1 {
				t.Errorf("%q leads after %d elections", leader, elections)
			}
		})
	}
}

// writesOfReleases has the writes that this test logs on 86f8da97, which has no preference, and on ee5953f2.
var writesOfReleases = map[string][2]int{
	"leader=2900,followers=2":              {46, 46},
	"leader=3300,followers=2":              {796, 858},
	"leader=3300,followers=350":            {305, 38},
	"leader=3300,followers=1900":           {1, 38},
	"leader=4500,followers=900":            {144, 28},
	"leader=10000,followers=2":             {839, 841},
	"leader=10000,followers=320":           {319, 328},
	"leader=10000,followers=350":           {309, 8},
	"leader=10000,followers=500":           {0, 8},
	"leader=10000,followers=700":           {0, 8},
	"leader=10000,followers=1100":          {118, 8},
	"leader=10000,followers=1900":          {0, 8},
	"leader=10000,followers=2100":          {0, 8},
	"leader=10000,followers=300,links=40":  {256, 255},
	"leader=10000,followers=300,links=60":  {229, 8},
	"leader=10000,followers=300,links=120": {225, 8},
	"disk=2":                               {858, 858},
	"disk=8":                               {858, 850},
	"disk=12":                              {858, 835},
	"disk=50":                              {858, 718},
	"disk=320":                             {858, 796},
	"disk=350":                             {858, 858},
	"disk=2500":                            {858, 858},
	"disks=100":                            {581, 580},
	"disks=320":                            {331, 327},
	"disks=350":                            {311, 312},
	"disk=2500,during=17,of=23":            {858, 553},
	"disk=2500,during=1,of=23":             {858, 774},
	"disk=2500,during=4,of=23":             {858, 696},
	"disk=2500,during=30,of=70":            {858, 576},
	"disk=300,during=17,of=23":             {858, 500},
	"disk=300,during=2,of=5":               {858, 679},
	"disk=5000,during=10,of=45":            {858, 813},
	"disk=20,while-leading":                {858, 808},
	"disk=35,while-leading":                {858, 761},
	"disk=300,while-leading":               {858, 389},
	"disk=2500,while-leading":              {858, 117},
	"disk=5000,while-leading":              {858, 816},
	"disk=1000,recovers":                   {858, 737},
	"far=3":                                {858, 843},
	"far=3,writer=a":                       {849, 865},
	"far=5":                                {858, 815},
	"far=5,writer=a":                       {834, 848},
	"far=30":                               {858, 581},
	"far=30,writer=a":                      {677, 686},
	"far=110":                              {858, 324},
	"far=110,writer=a":                     {422, 424},
	"far=140":                              {858, 280},
	"far=140,writer=a":                     {370, 370},
	"far=160":                              {858, 321},
	"far=160,writer=a":                     {341, 336},
	"far=220":                              {858, 752},
	"far=220,writer=a":                     {278, 257},
	"far=300":                              {858, 858},
	"far=300,writer=a":                     {222, 223},
	"far=30,near=15,writer=a":              {616, 682},
	"links=30":                             {559, 558},
	"leader=10000,followers=300,links=160": {200, 8},
	"leader=10000,followers=220,links=145": {234, 233},
	"links=25,writer=c":                    {714, 604},
	"links=35,writer=c":                    {662, 535},
	"links=100,writer=c":                   {447, 310},
}

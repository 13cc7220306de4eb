package members

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// pods is a cluster whose members find each other through Config.Discover, and can start on any host.
type pods struct {
	*testcluster.Virtual
	ids []string
	// hosts has the number of each member's host, in the order of ids.
	hosts []int
}

func podHost(number int) string    { return fmt.Sprint("pod", number) }
func podAddress(number int) string { return podHost(number) + ":7000" }

// withPods runs a test on n voters at the hosts 0 to n-1, with 2 ms links. All voters have joined.
func withPods(t *testing.T, n int, test func(t *testing.T, p *pods)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pods{Virtual: testcluster.New(t, 1, testcluster.WithToken)}
		defer p.StopAll()
		for i := range n {
			p.ids, p.hosts = append(p.ids, string(rune('b'+i))), append(p.hosts, i)
		}
		for from := range 2 * n {
			for to := range 2 * n {
				p.Net.Delay(podHost(from), podHost(to), 2*time.Millisecond)
			}
		}
		p.Start("a")
		p.Tune = p.configure
		for _, id := range p.ids {
			if err := p.Start(id).PromoteMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.Node("a").Leave(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		p.Stop("a")
		p.mustWork()
		test(t, p)
	})
}

func (p *pods) configure(cfg *cluster.Config) {
	testcluster.WithToken(cfg)
	host, found := p.hosts[slices.Index(p.ids, cfg.ID)], []string{"a:7000"}
	for _, host := range p.hosts {
		found = append(found, podAddress(host))
	}
	cfg.Peers, cfg.Advertise, cfg.Network = nil, podAddress(host), p.Net.Host(podHost(host))
	cfg.Discover = func(context.Context) ([]string, error) { return found, nil }
}

// mustWork requires that every running member can write, and reports the addresses of all running members.
func (p *pods) mustWork() {
	p.T.Helper()
	for id := range p.Nodes {
		p.Set(id, 1)
	}
	time.Sleep(3 * time.Second)
	for id, node := range p.Nodes {
		for i, member := range p.ids {
			if got, want := testcluster.Addresses(node)[member], podAddress(p.hosts[i]); p.Nodes[member] != nil && got != want {
				p.T.Errorf("%s reports %s at %s, want %s", id, member, got, want)
			}
		}
	}
}

func TestMembersTakeEachOthersAddresses(t *testing.T) {
	tier.Long(t)
	for name, hosts := range map[string][]int{"swap": {1, 0, 2}, "rotation": {1, 2, 0}, "swap and rotation": {1, 0, 3, 4, 2}} {
		t.Run(name, func(t *testing.T) {
			withPods(t, len(hosts), func(t *testing.T, p *pods) {
				for range 2 { // the second start changes no address
					p.StopAll()
					p.hosts = hosts
					for _, id := range p.ids {
						p.Start(id)
					}
					p.mustWork()
				}
			})
		})
	}
}

// The member b has no address for the others except those in its log, and they do not discover it.
func TestMemberFindsTheOthersAfterARotationWithoutDiscovery(t *testing.T) {
	withPods(t, 3, func(t *testing.T, p *pods) {
		p.StopAll()
		p.hosts = []int{1, 2, 0}
		p.Start("c")
		p.Start("d")
		p.mustWork()
		p.Tune = func(cfg *cluster.Config) {
			p.configure(cfg)
			cfg.Discover = func(context.Context) ([]string, error) { return nil, nil }
		}
		if err := p.Start("b").WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		p.mustWork()
	})
}

func TestMemberTakesTheAddressOfAStoppedMember(t *testing.T) {
	withPods(t, 3, func(t *testing.T, p *pods) {
		p.Stop("b")
		p.Stop("c")
		p.hosts = []int{1, 3, 2}
		p.Start("b")
		p.mustWork()
		p.Start("c")
		p.mustWork()
	})
}

func TestMemberCannotTakeTheAddressOfARunningMember(t *testing.T) {
	withPods(t, 3, func(t *testing.T, p *pods) {
		want := testcluster.Addresses(p.Node("d"))
		p.Stop("b")
		p.Tune = func(cfg *cluster.Config) {
			p.configure(cfg)
			cfg.Listen, cfg.Advertise = podAddress(0), podAddress(1)
		}
		p.Start("b")
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			if got := testcluster.Addresses(p.Node("d")); !maps.Equal(got, want) {
				t.Fatalf("the members are at %v, want %v", got, want)
			}
		}
	})
}

// The outage lasts from the first start until every member is ready. The test logs it, in virtual time.
func TestOutageWhenAllOldAddressesDropPackets(t *testing.T) {
	for _, c := range []struct {
		members int
		// gap is the time between two starts.
		gap time.Duration
	}{{3, 0}, {3, 100 * time.Millisecond}, {5, 0}} {
		t.Run(fmt.Sprint(c.members, "-", c.gap), func(t *testing.T) {
			n := c.members
			withPods(t, n, func(t *testing.T, p *pods) {
				p.StopAll()
				for i := range n {
					p.hosts[i] = n + i
					for old := range n {
						p.Net.Cut(podHost(n+i), podHost(old))
					}
				}
				began, ready := time.Now(), make(chan error, n)
				for i, id := range p.ids {
					go func() {
						time.Sleep(time.Duration(i) * c.gap)
						ctx := testcluster.Within(t, 3*time.Minute)
						node, err := p.TryStart(ctx, id)
						if err == nil {
							err = node.WaitReady(ctx)
						}
						ready <- err
					}()
				}
				for range n {
					if err := <-ready; err != nil {
						t.Error(err)
					}
				}
				outage := time.Since(began)
				if t.Logf("outage of %d members, %v apart: %.1f s", n, c.gap, outage.Seconds()); outage > 10*time.Second {
					t.Fatal("want at most 10 s")
				}
				p.mustWork()
			})
		})
	}
}

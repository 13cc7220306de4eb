package startup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// dnsFault delays or fails the lookup of a host.
type dnsFault func(ctx context.Context, host string) error

func noSuchHost(context.Context, string) error {
	return &net.DNSError{Err: "no such host", IsNotFound: true}
}

func serverFailure(context.Context, string) error { return &net.DNSError{Err: "server misbehaving"} }

func lookupsTake(d time.Duration) dnsFault {
	return func(ctx context.Context, _ string) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

var dnsOutages = map[string]dnsFault{"NXDOMAIN": noSuchHost, "SERVFAIL": serverFailure, "hanging": lookupsTake(time.Hour)}

// fakeDNS resolves a name to the host of the same name, unless records has another.
type fakeDNS struct {
	fault   atomic.Value
	records sync.Map
}

func (d *fakeDNS) set(fault dnsFault) { d.fault.Store(fault) }

// LookupHost marks its answers with a leading @, so that Dial can tell them from names.
func (d *fakeDNS) LookupHost(ctx context.Context, host string) ([]string, error) {
	if fault, _ := d.fault.Load().(dnsFault); fault != nil {
		if err := fault(ctx, host); err != nil {
			return nil, err
		}
	}
	record, _ := d.records.LoadOrStore(host, host)
	return []string{"@" + record.(string)}, nil
}

func (d *fakeDNS) tune(cfg *cluster.Config) {
	cfg.Network, cfg.JoinToken = namedNetwork{cfg.Network, d}, testcluster.JoinToken
}

type namedNetwork struct {
	transport.Network
	*fakeDNS
}

func (n namedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if host, port, _ := net.SplitHostPort(address); host[0] != '@' {
		answer, err := n.LookupHost(ctx, host)
		if err != nil {
			return nil, err
		}
		address = net.JoinHostPort(answer[0], port)
	}
	return n.Network.Dial(ctx, address[1:])
}

// withAndWithoutTLS runs a test on three members that have not been started.
// withTLS returns a function that gives a node a certificate of a new CA.
func withTLS(t *testing.T) func(*cluster.Config) {
	ca, err := certs.NewAuthority()
	if err != nil {
		t.Fatal(err)
	}
	return func(cfg *cluster.Config) {
		name := certs.Member(cfg.ID)
		if cfg.Mirror {
			name = certs.Mirror(cfg.ID)
		}
		root, rootErr := ca.Pair()
		own, issueErr := ca.Issue(certs.Request{Name: name})
		credentials, err := certs.ParseCredentials(own, root.Certificate)
		err = errors.Join(rootErr, issueErr, err)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Network = transport.TLS{Network: cfg.Network, Credentials: func() certs.Credentials { return credentials }}
	}
}

func withAndWithoutTLS(t *testing.T, name string, test func(*testing.T, *testcluster.Virtual, *fakeDNS)) {
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprint(name, ", TLS ", secure), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dns := new(fakeDNS)
				useTLS := withTLS(t)
				v := testcluster.New(t, 3, func(cfg *cluster.Config) {
					if dns.tune(cfg); secure {
						useTLS(cfg)
					}
				})
				v.Logged = true
				defer v.StopAll()
				test(t, v, dns)
			})
		})
	}
}

// openNamedMirror opens a mirror that discovers the member a through DNS.
func openNamedMirror(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) *cluster.Node {
	t.Helper()
	cfg := cluster.Config{Mirror: true, ID: "m", Network: v.Net.Host("m"), Logger: testcluster.Logger(t, "m")}
	cfg.Discover = func(ctx context.Context) ([]string, error) {
		if _, err := dns.LookupHost(ctx, "service"); err != nil {
			return nil, err
		}
		return []string{"a:7000"}, nil
	}
	v.Tune(&cfg)
	node, err := cluster.Open(testcluster.Within(t, 2*time.Minute), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return node
}

func mustWriteWithin(t *testing.T, node *cluster.Node, d time.Duration) {
	t.Helper()
	for ctx := testcluster.Within(t, d); ; time.Sleep(10 * time.Millisecond) {
		if _, err := node.Set(ctx, tree.Path{"n"}, 1); err == nil {
			return
		} else if ctx.Err() != nil {
			t.Fatalf("no write within %v: %v", d, err)
		}
	}
}

func TestLeaderIsReplacedWithoutDNS(t *testing.T) {
	tier.Long(t)
	for name, fault := range dnsOutages {
		withAndWithoutTLS(t, name, func(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) {
			v.StartAll()
			leader, follower := v.Leader(), v.Follower()
			v.Stop(follower)
			mustWriteWithin(t, v.Start(follower), 10*time.Second)
			dns.set(fault)
			v.Kill(leader)
			mustWriteWithin(t, v.Node(follower), 15*time.Second)
		})
	}
}

func TestFastFailoverWorksWithNames(t *testing.T) {
	testcluster.Run(t, 3, new(fakeDNS).tune, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		time.Sleep(3 * time.Second)
		v.Kill(leader)
		mustWriteWithin(t, v.Node(follower), 500*time.Millisecond)
	})
}

func TestMirrorMovesWithoutDNS(t *testing.T) {
	tier.Long(t)
	for name, fault := range dnsOutages {
		withAndWithoutTLS(t, name, func(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) {
			v.StartAll()
			v.Leader()
			mirror := openNamedMirror(t, v, dns)
			defer mirror.Close()
			synctest.Wait()
			dns.set(fault)
			for _, only := range v.Peers {
				for _, peer := range v.Peers {
					v.Net.Cut("m", peer.ID)
					v.Net.Reset("m", peer.ID)
				}
				time.Sleep(2 * time.Second)
				v.Net.Heal("m", only.ID)
				mustWriteWithin(t, mirror, 10*time.Second)
			}
		})
	}
}

func TestSlowLookupsOnlyDelayAStart(t *testing.T) {
	tier.Long(t)
	for _, delay := range []time.Duration{5100 * time.Millisecond, 20 * time.Second} {
		withAndWithoutTLS(t, delay.String(), func(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) {
			dns.set(lookupsTake(delay))
			mustWriteWithin(t, v.StartAll()[0], delay+15*time.Second)
			v.Joined("d")
			mirror := openNamedMirror(t, v, dns)
			defer mirror.Close()
			mustWriteWithin(t, mirror, 5*time.Second)
		})
	}
}

// onlyFor restricts a fault to one name.
func onlyFor(name string, fault dnsFault) dnsFault {
	return func(ctx context.Context, host string) error {
		if host != name {
			return nil
		}
		return fault(ctx, host)
	}
}

func TestQuorumBootstrapsWhileAPeerHasNoName(t *testing.T) {
	for _, name := range []string{"NXDOMAIN", "SERVFAIL"} {
		withAndWithoutTLS(t, name, func(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) {
			dns.set(onlyFor("c", dnsOutages[name]))
			v.Init("a")
			v.Start("a")
			mustWriteWithin(t, v.Start("b"), 15*time.Second)
		})
	}
}

func TestNoBootstrapWhileDNSHidesTheLog(t *testing.T) {
	for name, fault := range map[string]dnsFault{"slow first lookup": nil, "refusal at a remembered address": serverFailure} {
		t.Run(name, func(t *testing.T) {
			dns := new(fakeDNS)
			testcluster.Run(t, 3, dns.tune, func(t *testing.T, v *testcluster.Virtual) {
				v.Set(v.Leader(), 1)
				v.Converged()
				lose(v, "a")
				lose(v, "b")
				if fault == nil {
					dns.set(onlyFor("c", lookupsTake(10*time.Second)))
				} else {
					dns.records.Store("c", "former")
				}
				v.Start("a")
				v.Start("b")
				synctest.Wait()
				if fault != nil {
					dns.set(fault)
				}
				v.MustHaveNoLeader()
			})
		})
	}
}

func TestMirrorStopsForAnotherClusterOnlyIfDNSNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dns := new(fakeDNS)
		v := testcluster.New(t, 1, dns.tune)
		defer v.StopAll()
		v.StartAll()
		mirror := openNamedMirror(t, v, dns)
		defer mirror.Close()
		dns.set(serverFailure)
		lose(v, "a")
		v.Init("a")
		v.Start("a")
		time.Sleep(20 * time.Second)
		if err := mirror.Err(); err != nil {
			t.Fatalf("stopped for a stranger at a remembered address: %v", err)
		}
		dns.set(nil)
		time.Sleep(10 * time.Second)
		if err := mirror.Err(); !errors.Is(err, cluster.ErrWrongIdentity) {
			t.Errorf("with DNS: %v", err)
		}
	})
}

// The process at c's remembered address could be an unrelated node with the same ID.
func TestNamesakeAtARememberedAddressOnlyDelaysReadmission(t *testing.T) {
	dns := new(fakeDNS)
	testcluster.Run(t, 3, dns.tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		v.Converged()
		lose(v, "c")
		v.Leader()
		dns.set(onlyFor("c", serverFailure))
		other := testcluster.New(t, 0, func(cfg *cluster.Config) { cfg.Cluster = "other" })
		other.Net, other.Peers = v.Net, v.Peers[2:]
		defer other.StopAll()
		other.StartAll()
		dns.records.Store("c", "new")
		v.Tune = func(cfg *cluster.Config) {
			cfg.Network, cfg.Listen = v.Net.Host("new"), "new:7000"
			dns.tune(cfg)
		}
		node := v.Start("c")
		time.Sleep(10 * time.Second)
		dns.set(nil)
		mustWriteWithin(t, node, 30*time.Second)
	})
}

func TestLeaderWithAStaleNameHandsOver(t *testing.T) {
	for _, record := range []string{"vanished", "b"} {
		dns := new(fakeDNS)
		testcluster.Run(t, 3, dns.tune, func(t *testing.T, v *testcluster.Virtual) {
			v.Set(v.Leader(), 0)
			v.Converged()
			v.Settle()
			v.Stop("c")
			v.Set("a", 1) // c lacks this entry, so only a can win
			v.StopAll()
			v.Net.Isolate("vanished")
			dns.records.Store("a", record)
			v.Start("c")
			mustWriteWithin(t, v.Start("a"), 15*time.Second)
			mustWriteWithin(t, v.Start("b"), 15*time.Second)
		})
	}
}

func TestDeletedMemberDelaysNoPoll(t *testing.T) {
	withAndWithoutTLS(t, "NXDOMAIN", func(t *testing.T, v *testcluster.Virtual, dns *fakeDNS) {
		v.StartAll()
		leader, deleted := v.Node(v.Leader()), v.Follower()
		v.Settle()
		v.Stop(deleted)
		dns.set(onlyFor(deleted, noSuchHost))
		synctest.Wait()
		v.Net.Isolate(deleted)
		for range 5 {
			time.Sleep(1100 * time.Millisecond)
			began := time.Now()
			if leader.Survey(t.Context()); time.Since(began) > 0 {
				t.Fatalf("the poll took %v", time.Since(began))
			}
		}
		time.Sleep(2 * time.Second)
		follower, began := v.Node(v.Follower()), time.Now()
		if follower.Survey(t.Context()); time.Since(began) > 0 {
			t.Errorf("a follower's first poll took %v", time.Since(began))
		}
		v.Net.HealAll() // the machine returns, but its name does not
		mustWriteWithin(t, v.Start(deleted), 3*time.Second)
	})
}

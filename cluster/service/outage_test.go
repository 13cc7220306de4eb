package service_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

var paymentsPath = tree.Path{"payments"}

// servePayments serves a setting whose default is true.
func servePayments(s *service.Service) error {
	payments := cluster.NewSetting(s.Node, paymentsPath, true)
	s.Mux.HandleFunc("/payments", func(w http.ResponseWriter, _ *http.Request) {
		enabled, _ := payments.Get() // the tests expect the default from a member without state
		fmt.Fprint(w, enabled)
	})
	return nil
}

// members is a cluster of a, b and c, whose data directories a service can take over.
type members struct {
	network *memnet.Network
	configs map[string]cluster.Config
	nodes   map[string]*cluster.Node
}

func startMembers(t *testing.T) *members {
	m := &members{memnet.New(), make(map[string]cluster.Config), make(map[string]*cluster.Node)}
	peers := []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
	for _, p := range peers {
		m.configs[p.ID] = cluster.Config{ID: p.ID, Dir: t.TempDir(), Peers: peers, MirrorToken: "secret", Network: m.network.Host(p.ID), Logger: hclog.NewNullLogger()}
		m.open(t, p.ID)
	}
	time.Sleep(10 * time.Second)
	return m
}

func (m *members) open(t *testing.T, id string) {
	node, err := cluster.Open(t.Context(), m.configs[id])
	if err != nil {
		t.Fatal(err)
	}
	m.nodes[id] = node
	t.Cleanup(func() { node.Close() })
}

func (m *members) put(t *testing.T, path tree.Path, value any) {
	if _, err := m.nodes["a"].Put(t.Context(), path, value); err != nil {
		t.Fatal(err)
	}
}

func TestInstanceIsUnreadyWhileItCatchesUp(t *testing.T) {
	tier.Long(t)
	for _, id := range []string{"c", "mirror"} {
		synctest.Test(t, func(t *testing.T) {
			m := startMembers(t)
			m.configs["mirror"] = cluster.Config{Mirror: true, Join: []string{"a:7000"}, MirrorToken: "secret", Network: m.network.Host("mirror")}
			m.nodes["c"].Close()
			m.put(t, tree.Path{"large"}, strings.Repeat("x", 100_000))
			m.put(t, paymentsPath, false)
			began := time.Now()
			for _, from := range []string{"a", "b"} {
				m.network.Latency(from, id, func(size int) time.Duration {
					if size < 1000 { // heartbeats pass, but no part of a paced request does
						return 0
					}
					return max(0, 6*time.Second-time.Since(began))
				})
			}
			r := run(t, m.configs[id], service.Options{ServeWithoutQuorum: true}, servePayments)
			for ; time.Since(began) < 5500*time.Millisecond; time.Sleep(time.Second / 2) {
				r.expect("/readyz", "503 not_ready")
			}
			time.Sleep(5 * time.Second)
			r.expect("/readyz", "200 ready")
			r.expect("/payments", "200 false")
			r.stopWithin(time.Minute)
		})
	}
}

func TestWaitingMirrorDoesNotDenyTheRoutesOfItsSetup(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/version", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "v1") })
	mux.HandleFunc("/users/", http.NotFound) // a missing record
	for _, c := range []struct {
		router http.Handler
		setup  func(*service.Service) error
		want   string
	}{
		{mux, servePayments, "503 the mirror is starting"},
		{mux, nil, "404 not found"},
		{http.HandlerFunc(mux.ServeHTTP), servePayments, "404 not found"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := cluster.Config{Mirror: true, Join: []string{"nobody:7000"}, MirrorToken: "secret"}
			r := run(t, cfg, service.Options{ServeWithoutQuorum: true, Server: &http.Server{Handler: c.router}}, c.setup)
			time.Sleep(4 * time.Second)
			r.expect("/readyz", "200 ready")
			r.expect("/version", "200 v1")
			r.expect("/users/x", "404 not found")
			r.expect("/payments", c.want)
			r.stopWithin(time.Minute)
		})
	}
}

// withoutQuorum returns the configuration of a member whose only peer never starts.
func withoutQuorum(t *testing.T) cluster.Config {
	return cluster.Config{ID: "app", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "app", Address: "app:7000"}, {ID: "b", Address: "b:7000"}}}
}

func TestMemberRunsItsSetupBeforeItsRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var setUp atomic.Bool
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, setUp.Load()) })}
		r := run(t, withoutQuorum(t), service.Options{ServeWithoutQuorum: true, Server: server}, func(*service.Service) error {
			setUp.Store(true)
			return nil
		})
		r.expect("/orders", "200 true")
		r.stopWithin(time.Minute)
	})
}

func TestServiceTurnsReadyAlthoughItsStartWaitsForAQuorum(t *testing.T) {
	wait := func(s *service.Service) error {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Second)
		defer cancel()
		_ = s.Node.WaitReady(ctx)
		return nil
	}
	for _, opened := range []func(*service.Service) error{nil, wait} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t, withoutQuorum(t), service.Options{ServeWithoutQuorum: true, Opened: opened}, wait)
			time.Sleep(6 * time.Second)
			r.expect("/readyz", "200 ready")
			r.stopWithin(time.Minute)
		})
	}
}

func TestServiceThatHasCaughtUpStaysReady(t *testing.T) {
	tier.Long(t)
	for _, setup := range []func(*service.Service) error{nil, servePayments} {
		synctest.Test(t, func(t *testing.T) {
			m := startMembers(t)
			m.nodes["c"].Close()
			r := run(t, m.configs["c"], service.Options{ServeWithoutQuorum: true}, setup)
			time.Sleep(5 * time.Second)
			m.network.Isolate("c")
			for range 10 {
				time.Sleep(time.Second)
				r.expect("/readyz", "200 ready")
			}
			r.expect("/readyz/node", "503 not_ready")
			r.stopWithin(time.Minute)
		})
	}
}

func TestElectedWorkerOutlastsAnOutage(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		m := startMembers(t)
		m.nodes["c"].Close()
		r := run(t, m.configs["c"], service.Options{}, func(s *service.Service) error {
			election, err := recipe.NewElection(s.Node, tree.Path{"cleaner"}, 0)
			if err != nil {
				return err
			}
			s.Go(func(ctx context.Context) error {
				cut := false
				return election.RunWhileLeader(ctx, "c", func(ctx context.Context, token uint64) error {
					if !cut {
						cut = true
						m.network.Isolate("c")
						time.AfterFunc(20*time.Second, m.network.HealAll)
						time.Sleep(4 * time.Second)
					}
					_, err := s.Node.Put(ctx, paymentsPath, false, election.Condition(token))
					return err
				})
			})
			return servePayments(s)
		})
		time.Sleep(time.Minute)
		r.expect("/payments", "200 false")
		r.stopWithin(time.Minute)
	})
}

func TestRestartedMemberServesItsStoredSetting(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		m := startMembers(t)
		m.put(t, paymentsPath, false)
		time.Sleep(time.Second)
		for _, node := range m.nodes {
			node.Close()
		}
		r := run(t, m.configs["c"], service.Options{ServeWithoutQuorum: true}, servePayments)
		r.expect("/readyz", "503 not_ready")
		time.Sleep(4500 * time.Millisecond)
		r.expect("/readyz/node", "503 no leader")
		r.expect("/payments", "200 false")
		m.open(t, "a")
		for range 40 { // the service stays up while the quorum returns
			r.expect("/readyz", "200 ready")
			r.expect("/payments", "200 false")
			time.Sleep(time.Second / 4)
		}
		m.put(t, paymentsPath, true)
		time.Sleep(time.Second)
		r.expect("/readyz/node", "200 ready")
		r.expect("/payments", "200 true")
		r.stopWithin(time.Minute)
	})
}

func TestSlowSetupDoesNotKeepTheOtherRoutesUnready(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t, cluster.Config{Dev: true}, service.Options{ServeWithoutQuorum: true}, func(s *service.Service) error {
			<-s.Context().Done()
			return nil
		})
		time.Sleep(time.Second)
		r.expect("/readyz", "503 not_ready")
		time.Sleep(3 * time.Second)
		r.expect("/readyz", "200 ready")
		r.expect("/readyz/node", "503 not_ready")
		r.stopWithin(time.Minute)
	})
}

func TestProbesRespondWhileOpenWaitsForARestartedMember(t *testing.T) {
	tier.Long(t)
	for _, end := range []string{"catch-up", "limit", "shutdown"} {
		synctest.Test(t, func(t *testing.T) {
			m := startMembers(t)
			m.nodes["c"].Close()
			m.put(t, tree.Path{"large"}, strings.Repeat("x", 100_000))
			m.put(t, paymentsPath, false)
			began, delay := time.Now(), 3*time.Second
			if end == "limit" {
				delay = 8 * time.Second
			}
			for _, from := range []string{"a", "b"} {
				m.network.Latency(from, "c", func(size int) time.Duration {
					if size < 1000 { // heartbeats pass, but entries do not
						return 0
					}
					return max(0, delay-time.Since(began))
				})
			}
			var opened, hadWrite atomic.Bool
			r := run(t, m.configs["c"], service.Options{Opened: func(s *service.Service) error {
				_, exists := s.Node.Tree().Get(paymentsPath)
				hadWrite.Store(exists)
				opened.Store(true)
				return nil
			}}, servePayments)
			for ; time.Since(began) < 2500*time.Millisecond; time.Sleep(time.Second / 4) {
				asked := time.Now()
				r.expect("/healthz", "200 ok")
				r.expect("/readyz", "503 not_ready")
				if time.Since(asked) > 100*time.Millisecond || opened.Load() {
					t.Fatalf("%s: the probes took %v; Open has returned: %v", end, time.Since(asked), opened.Load())
				}
			}
			if end == "shutdown" {
				r.stopWithin(time.Second / 4)
				return
			}
			time.Sleep(3 * time.Second)
			if !opened.Load() || hadWrite.Load() != (end == "catch-up") {
				t.Errorf("%s: Open has returned: %v, with the write: %v", end, opened.Load(), hadWrite.Load())
			}
			time.Sleep(10 * time.Second)
			r.expect("/readyz", "200 ready")
			r.expect("/payments", "200 false")
			r.stopWithin(time.Minute)
		})
	}
}

package frameworks

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

const probeInterval = 50 * time.Millisecond

// instance is a member whose service has a port on loopback.
type instance struct {
	cfg  cluster.Config
	node atomic.Pointer[cluster.Node]
	// address is nil while the load balancer takes the instance to be unready.
	address atomic.Pointer[string]
	stop    func() error
}

// start runs the instance and its load balancer's probe in one errgroup.
func (in *instance) start(ctx context.Context, t *testing.T, f framework) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	probing, stopProbing := context.WithCancel(ctx)
	var group errgroup.Group
	group.Go(func() error {
		defer stopProbing()
		opened := func(s *service.Service) error { in.node.Store(s.Node); return nil }
		return f.run(running, in.cfg, service.Options{DrainDelay: time.Second, ShutdownTimeout: 8 * time.Second, Opened: opened}, listener)
	})
	group.Go(func() error {
		for address := listener.Addr().String(); probing.Err() == nil; time.Sleep(probeInterval) {
			if f.ready(probing, address) == nil {
				in.address.Store(&address)
			} else {
				in.address.Store(nil)
			}
		}
		return nil
	})
	in.stop = func() error { stop(); return group.Wait() }
	t.Cleanup(func() { group.Wait() })
}

func (in *instance) awaitReady(ctx context.Context, t *testing.T) string {
	for ; ctx.Err() == nil; time.Sleep(probeInterval) {
		if address := in.address.Load(); address != nil {
			return *address
		}
	}
	t.Fatalf("%s has not turned ready", in.cfg.ID)
	return ""
}

// load calls the ready instances from 8 clients, until stop is called or ctx is done.
func load(ctx context.Context, t *testing.T, f framework, instances []*instance) (stop func() (calls int)) {
	var clients sync.WaitGroup
	var calls atomic.Int64
	var stopped atomic.Bool
	for i := range 8 {
		clients.Go(func() {
			for ; !stopped.Load() && ctx.Err() == nil; i++ {
				if address := instances[i%len(instances)].address.Load(); address == nil {
					time.Sleep(time.Millisecond)
				} else if err := f.call(ctx, *address); err != nil {
					t.Errorf("a call has failed: %v", err)
					return
				} else {
					calls.Add(1)
				}
			}
		})
	}
	return func() int {
		stopped.Store(true)
		clients.Wait()
		return int(calls.Load())
	}
}

func TestRollingRestartFailsNoCall(t *testing.T) {
	for name, f := range frameworks {
		t.Run(name, func(t *testing.T) { rollingRestart(t, f) })
	}
}

func rollingRestart(t *testing.T, f framework) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	network, peers := memnet.New(), []cluster.Peer{{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1"}, {ID: "c", Address: "c:1"}}
	var instances []*instance
	for _, peer := range peers {
		in := &instance{cfg: cluster.Config{ID: peer.ID, Peers: peers, Dir: t.TempDir(), Network: network.Host(peer.ID), Logger: hclog.NewNullLogger()}}
		in.start(ctx, t, f)
		instances = append(instances, in)
	}
	for _, in := range instances {
		if err := f.stream(ctx, in.awaitReady(ctx, t)); err != nil {
			t.Fatal(err)
		}
	}
	stopLoad := load(ctx, t, f, instances)
	defer stopLoad()
	for _, in := range instances {
		if err := in.stop(); err != nil {
			t.Error(err)
		}
		in.start(ctx, t, f)
		in.awaitReady(ctx, t)
	}
	calls := stopLoad()
	state, err := instances[0].node.Load().Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for kind, want := range map[string]int{"calls": calls, "streams": len(instances)} {
		if item, _ := state.Get(tree.Path{kind}); item.Len() != want || want == 0 {
			t.Errorf("%d of %d %s are recorded", item.Len(), want, kind)
		}
	}
	t.Logf("%d calls", calls)
}

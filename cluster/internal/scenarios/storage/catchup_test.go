package storage

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// TestFollowerThatMissedManyWritesCatchesUpThroughASnapshot uses real files
// and sockets.
func TestFollowerThatMissedManyWritesCatchesUpThroughASnapshot(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	writes, writers := tier.Pick[int64](2000, 200_000), tier.Pick(8, 512)
	var configs []cluster.Config
	nodes := scenarios.OpenReal(t, 3, func(cfg *cluster.Config) {
		cfg.SnapshotEntries, cfg.TrailingLogs = 100, 10
		configs = append(configs, *cfg)
	})
	if err := nodes[2].Shutdown(testcluster.Within(t, 10*time.Second)); err != nil {
		t.Fatal(err)
	}

	var next atomic.Int64
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := next.Add(1); i <= writes; i = next.Add(1) {
				if _, err := nodes[w%2].Set(t.Context(), tree.Path{"items", fmt.Sprint(i % 5000)}, i); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	last := max(nodes[0].Tree().Revision(), nodes[1].Tree().Revision())
	if last != uint64(writes) {
		t.Fatalf("%d writes made revision %d", writes, last)
	}

	// A node checks its snapshot thresholds once a second, and the writes may take less.
	for ctx := testcluster.Within(t, time.Minute); nodes[0].Status().SnapshotIndex == 0 || nodes[1].Status().SnapshotIndex == 0; time.Sleep(10 * time.Millisecond) {
		if ctx.Err() != nil {
			t.Fatal("the running nodes took no snapshot")
		}
	}
	returned := open(t, configs[2])
	want, err := nodes[0].ReadAt(testcluster.Within(t, 30*time.Second), last)
	if err != nil {
		t.Fatal(err)
	}
	got, err := returned.ReadAt(testcluster.Within(t, 30*time.Second), last)
	if err != nil {
		t.Fatalf("the follower is at revision %d: %v", returned.Tree().Revision(), err)
	}
	if got.Digest() != want.Digest() || !got.Root().Value().Equal(want.Root().Value()) {
		t.Error("the follower serves other content")
	}
	// The restored state is published before the log records the snapshot. A later write is applied
	// after both.
	after, err := nodes[0].Set(testcluster.Within(t, 30*time.Second), tree.Path{"after"}, true)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := returned.ReadAt(testcluster.Within(t, 30*time.Second), after); err != nil {
		t.Fatal(err)
	}
	if returned.Status().SnapshotIndex == 0 {
		t.Error("it was caught up without a snapshot: the test tests nothing")
	}
}

// TestMemberThatReturnsIsServedAtOnce guards against Raft's replication backoff of up to 10 s.
func TestMemberThatReturnsIsServedAtOnce(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		v.Stop(id)
		leader := v.Nodes[v.Leader()]
		for i := range 600 {
			if _, err := leader.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		v.Start(id)
		began := time.Now()
		if _, err := v.Nodes[id].ReadAt(testcluster.Within(t, time.Minute), leader.Tree().Revision()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("it was up to date after %v", took)
		}
	})
}

// throttled is a network whose connections are limited to rate bytes per second.
type throttled struct {
	transport.Network
	rate int
}

func (n throttled) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	return throttledConn{conn, n.rate}, err
}

type throttledConn struct {
	net.Conn
	rate int
}

func (c throttledConn) Write(b []byte) (written int, err error) {
	for len(b) > 0 && err == nil {
		piece := b[:min(len(b), 16<<10)]
		time.Sleep(time.Duration(len(piece)) * time.Second / time.Duration(c.rate))
		var n int
		n, err = c.Conn.Write(piece)
		written, b = written+n, b[n:]
	}
	return written, err
}

// TestMemberThatMissedLargeWritesCatchesUpOverASlowLink guards against Raft's 10 s RPC timeout,
// which ignores the message size and leads to a retry of the same message.
func TestMemberThatMissedLargeWritesCatchesUpOverASlowLink(t *testing.T) {
	tier.Slow(t)
	tune := func(cfg *cluster.Config) { cfg.Network, cfg.SnapshotBytes = throttled{cfg.Network, 1 << 20}, 1<<40 }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		v.Stop(id)
		leader := v.Nodes[v.Leader()]
		large := strings.Repeat("x", tree.MaxValueBytes)
		for i := range 20 {
			if _, err := leader.Set(testcluster.Within(t, time.Minute), tree.Path{"n", fmt.Sprint(i)}, []any{large, large, i}); err != nil {
				t.Fatal(err)
			}
		}
		v.Start(id)
		if _, err := v.Nodes[id].ReadAt(testcluster.Within(t, 10*time.Minute), leader.Tree().Revision()); err != nil {
			t.Error(err)
		}
	})
}

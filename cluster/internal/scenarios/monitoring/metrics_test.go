package monitoring

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

func TestStagesOfWritesAreMeasured(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Leader(), v.Follower()
		node := v.Nodes[id]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // lets the leader's internal writes finish
		before, _ := scenarios.Measured(t, node, "gstate_write_seconds", "")
		_, commits := scenarios.Measured(t, v.Nodes[leader], "gstate_write_stage_seconds", "commit")
		packed, entries := scenarios.Measured(t, v.Nodes[leader], "gstate_entry_writes", "")
		v.Net.Delay(leader, id, 500*time.Millisecond)
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 2); err != nil {
			t.Fatal(err)
		}
		after, count := scenarios.Measured(t, node, "gstate_write_seconds", "")
		if after-before < 0.5 || count != 2 {
			t.Errorf("%d writes took %v more", count, after-before)
		}
		sum := 0.0
		for _, stage := range []string{"queue", "forward", "apply"} {
			took, count := scenarios.Measured(t, node, "gstate_write_stage_seconds", stage)
			if sum += took; count != 2 {
				t.Errorf("%d writes in stage %s", count, stage)
			}
		}
		if math.Abs(sum-after) > 1e-5 {
			t.Errorf("the stages took %v, all together %v", sum, after)
		}
		if _, count := scenarios.Measured(t, v.Nodes[leader], "gstate_write_stage_seconds", "commit"); count != commits+1 {
			t.Errorf("the leader has committed %d writes, %d before", count, commits)
		}
		if writes, count := scenarios.Measured(t, v.Nodes[leader], "gstate_entry_writes", ""); writes != packed+1 || count != entries+1 {
			t.Errorf("%v writes in %d entries, %v in %d before", writes, count, packed, entries)
		}
	})
}

func TestFailedWritesAreCountedByReason(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Nodes[v.Leader()]
		if _, err := leader.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		_, _ = leader.Insert(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1)
		_, _ = leader.Update(testcluster.Within(t, time.Minute), tree.Path{"b"}, 1)
		_, _ = leader.Update(testcluster.Within(t, time.Minute), tree.Path{"b"}, 1)
		v.Net.Isolate(v.Leader())
		_, _ = leader.Set(testcluster.Within(t, time.Second/10), tree.Path{"a"}, 1)
		time.Sleep(5 * time.Second)
		_, _ = leader.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, _ = leader.Set(ended, tree.Path{"a"}, 1)
		leader.Close()
		_, _ = leader.Set(t.Context(), tree.Path{"a"}, 1)
		want := map[string]float64{"exists": 1, "not_found": 2, "outcome_unknown": 1, "no_leader": 2, "closed": 1}
		for _, metric := range leader.Metrics() {
			if metric.Name != "gstate_write_failures_total" {
				continue
			}
			for _, sample := range metric.Samples {
				if sample.Value != want[sample.Label] {
					t.Errorf("%v writes ended with %s, want %v", sample.Value, sample.Label, want[sample.Label])
				}
			}
		}
	})
}

func TestLeaderExportsMemberLag(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Leader(), v.Follower()
		v.Net.Isolate(id)
		for i := range 20 {
			if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, i); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(3 * time.Second)
		for _, peer := range v.Peers {
			if peer.ID == leader {
				continue
			}
			lag, _ := scenarios.Measured(t, v.Nodes[leader], "gstate_member_lag_entries", peer.ID)
			silence, _ := scenarios.Measured(t, v.Nodes[leader], "gstate_member_silence_seconds", peer.ID)
			if (lag >= 20) != (peer.ID == id) || (silence >= 3) != (peer.ID == id) {
				t.Errorf("%s is %v entries behind and silent for %v s; %s is cut off", peer.ID, lag, silence, id)
			}
		}
		v.Stop(id)
		v.Stop(leader)
		v.Start(leader)
		time.Sleep(time.Minute)
		if silence, _ := scenarios.Measured(t, v.Nodes[v.Leader()], "gstate_member_silence_seconds", id); silence < 55 {
			t.Errorf("%s was never heard of by its leader, which says %v s", id, silence)
		}
		v.Net.HealAll()
		v.Start(id)
		v.Converged()
		time.Sleep(time.Second)
		leader = v.Leader()
		v.Set(leader, 1)
		synctest.Wait() // does not advance time, so no heartbeat is sent
		if lag, _ := scenarios.Measured(t, v.Nodes[leader], "gstate_member_lag_entries", id); lag != 0 {
			t.Errorf("%s has caught up, and is %v entries behind", id, lag)
		}
	})
}

// TestWatchesAndSessionsAreCounted also checks that ended watches are no longer counted.
func TestWatchesAndSessionsAreCounted(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes["a"]
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range 3 {
			go func() {
				for range node.Watch(ctx, tree.Subtree(tree.Path{"a"})) {
				}
			}()
		}
		check := func(name string, want float64) {
			t.Helper()
			if got, _ := scenarios.Measured(t, node, name, ""); got != want {
				t.Errorf("%s is %v, want %v", name, got, want)
			}
		}
		synctest.Wait()
		check("gstate_watches", 3)
		check("gstate_watched_queries", 1)
		check("gstate_sessions", 1)
		check("gstate_items", 1)
		check("gstate_state_bytes", 9)
		check("gstate_leading", 1)
		cancel()
		synctest.Wait()
		check("gstate_watches", 0)
		check("gstate_watched_queries", 0)
	})
}

func TestSnapshotsAreMeasured(t *testing.T) {
	often := func(cfg *cluster.Config) { cfg.SnapshotEntries = 1 }
	testcluster.Run(t, 1, often, func(t *testing.T, v *testcluster.Virtual) {
		time.Sleep(time.Hour)
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, strings.Repeat("v", 1000)); err != nil {
			t.Fatal(err)
		}
		scenarios.AwaitIdle()
		time.Sleep(time.Minute)
		at, _ := scenarios.Measured(t, v.Nodes["a"], "gstate_snapshot_timestamp_seconds", "")
		bytes, _ := scenarios.Measured(t, v.Nodes["a"], "gstate_snapshot_bytes", "")
		if age := float64(time.Now().Unix()) - at; age < 60 || age > 120 || bytes < 1000 {
			t.Errorf("a snapshot of %v bytes, %v s old", bytes, age)
		}
		v.Stop("a")
		v.Start("a")
		if again, _ := scenarios.Measured(t, v.Nodes["a"], "gstate_snapshot_bytes", ""); again != bytes {
			t.Errorf("%v bytes after a restart, %v before", again, bytes)
		}
	})
}

// TestNotReadyReportsTheReason checks that the error includes the figures needed for diagnosis.
func TestNotReadyReportsTheReason(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		node := v.Nodes[leader]
		if err := node.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		if status := node.Status(); !status.Ready || status.NotReady != nil {
			t.Errorf("a leader is not ready: %v", status.NotReady)
		}
		v.Net.Isolate(leader)
		time.Sleep(20 * time.Second)
		why := node.Status().NotReady
		if !errors.Is(why, cluster.ErrNoLeader) || !strings.Contains(why.Error(), "1 of 3 voters are reachable, including this node; a quorum is 2") {
			t.Errorf("one that is cut off: %v", why)
		}
		v.Net.HealAll()
		v.Leader()
		if why := node.Status().NotReady; why != nil {
			t.Errorf("one that is back: %v", why)
		}
		v.StopAll()
		if why := node.Status().NotReady; !errors.Is(why, cluster.ErrClosed) {
			t.Errorf("one that was closed: %v", why)
		}
		alone := v.Start(leader)
		time.Sleep(3 * time.Second)
		if why := alone.Status().NotReady; why == nil || !strings.Contains(why.Error(), "1 of 3 voters are reachable") {
			t.Errorf("one that has never heard of the others: %v", why)
		}
	})
}

func TestTraceFollowsAWriteOnItsWay(t *testing.T) {
	type key struct{}
	var traces []cluster.WriteTrace
	trace := func(cfg *cluster.Config) {
		cfg.Trace = func(ctx context.Context, write cluster.WriteTrace) {
			if ctx.Value(key{}) != nil {
				traces = append(traces, write)
			}
		}
	}
	testcluster.Run(t, 3, trace, func(t *testing.T, v *testcluster.Virtual) {
		leader, id := v.Leader(), v.Follower()
		node, ctx := v.Nodes[id], context.WithValue(t.Context(), key{}, 1)
		if _, err := node.Insert(ctx, tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Delay(id, leader, 100*time.Millisecond)
		_, rejected := node.Insert(ctx, tree.Path{"a"}, 1)
		short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
		defer cancel()
		_, unknown := node.Set(short, tree.Path{"b"}, 1)
		v.Net.Isolate(id)
		time.Sleep(5 * time.Second)
		_, unsent := node.Set(ctx, tree.Path{"b"}, 1)

		if len(traces) != 4 {
			t.Fatalf("%d traces", len(traces))
		}
		for i, want := range []struct {
			err   error
			times int
		}{{nil, 4}, {rejected, 4}, {unknown, 2}, {unsent, 1}} {
			got, times := traces[i], 0
			for last, at := range []time.Time{got.Queued, got.Sent, got.Committed, got.Applied} {
				if !at.IsZero() && times == last {
					times++
				}
			}
			if times != want.times || (got.ID == cluster.WriteID{}) != (times == 1) || !errors.Is(cmp.Or(want.err, got.Err), cmp.Or(got.Err, want.err)) {
				t.Errorf("write %d: %+v, want %d times and %v", i, got, want.times, want.err)
			}
		}
		if way := traces[1].Committed.Sub(traces[1].Sent); way != 100*time.Millisecond {
			t.Errorf("%v from sent to committed, over a link of 100 ms", way)
		}
	})
}

// TestCertificateExpiryIsAMetric also checks that the metric has no sample without a certificate.
func TestCertificateExpiryIsAMetric(t *testing.T) {
	tier.Long(t)
	authority, err := certs.NewAuthority()
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.Issue(certs.Request{Name: certs.Member("a")})
	if err != nil {
		t.Fatal(err)
	}
	own, err := certs.ParseCredentials(pair, pair.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	for _, network := range []transport.Network{nil, transport.TLS{Credentials: func() certs.Credentials { return own }}} {
		cfg := cluster.Config{
			ID: "a", Dir: t.TempDir(), Listen: "127.0.0.1:0", Network: network, Peers: []cluster.Peer{{ID: "a", Address: "127.0.0.1:1"}},
		}
		err := cluster.Init(cfg)
		if err != nil {
			t.Fatal(err)
		}
		node, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		for _, metric := range node.Metrics() {
			if metric.Name != "gstate_certificate_expiry_timestamp_seconds" {
				continue
			}
			if network == nil && len(metric.Samples) > 0 {
				t.Errorf("without a certificate: %+v", metric.Samples)
			}
			if network != nil && (len(metric.Samples) != 1 || metric.Samples[0].Value != float64(own.Certificate.Leaf.NotAfter.Unix())) {
				t.Errorf("%+v, want %v", metric.Samples, own.Certificate.Leaf.NotAfter)
			}
		}
	}
}

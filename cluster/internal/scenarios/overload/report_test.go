package overload

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/transport"
)

// runStalled runs a test on a cluster whose nodes all call stall in each measurement of their scheduling delay.
// warnings returns the number of a node's warnings of a shortage since the last call.
func runStalled(t *testing.T, members int, stall func(id string), test func(t *testing.T, c *clustertest.Cluster, warnings func(id string) int)) {
	var logs sync.Map
	clustertest.Run(t, members, func(t *testing.T, c *clustertest.Cluster) {
		test(t, c, func(id string) int {
			log, _ := logs.Load(id)
			return len(slices.DeleteFunc(log.(*scenarios.LogRecorder).Take(), func(line string) bool {
				return !strings.HasPrefix(line, "WARN") || !strings.Contains(line, "short of CPU")
			}))
		})
	}, func(cfg *cluster.Config) {
		id, log := cfg.ID, new(scenarios.LogRecorder)
		logs.Store(id, log)
		cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(log, nil)))
		testhook.StallBy(cfg, func() { stall(id) })
	})
}

func TestEveryOverloadedNodeWarnsAtABoundedRate(t *testing.T) {
	for _, members := range []int{1, 3} {
		var q queues
		runStalled(t, members, q.wait, func(t *testing.T, c *clustertest.Cluster, warnings func(string) int) {
			ids := append(c.IDs(), c.AddMirror())
			expect := func(when string, lines int, delay time.Duration) {
				t.Helper()
				for _, id := range ids {
					if got, s := warnings(id), c.Node(id).Status(); got != lines || s.SchedulingDelay != delay || !s.Ready {
						t.Errorf("%s, %s has %d warnings, a delay of %v and the error %v; want %d and %v", when, id, got, s.SchedulingDelay, s.NotReady, lines, delay)
					}
				}
			}
			q.set(24*time.Millisecond, ids...)
			time.Sleep(10 * time.Second)
			expect("with a short queue", 0, 0)
			q.set(300*time.Millisecond, ids...)
			time.Sleep(10 * time.Second)
			expect("with a long queue", 1, 300*time.Millisecond)
			time.Sleep(3 * time.Minute)
			expect("3 minutes later", 1, 300*time.Millisecond)
			q.set(0, ids...)
			time.Sleep(7 * time.Second)
			expect("after the load", 0, 0)
		})
	}
}

func TestOneShortBurstIsNoShortage(t *testing.T) {
	var burst atomic.Int64
	stall := func(string) { time.Sleep(time.Duration(burst.Swap(0))) }
	runStalled(t, 1, stall, func(t *testing.T, c *clustertest.Cluster, warnings func(string) int) {
		for _, length := range []time.Duration{600 * time.Millisecond, 1200 * time.Millisecond, 3 * time.Second} {
			burst.Store(int64(length))
			time.Sleep(length + 15*time.Second)
			if got := warnings("a"); got != 0 {
				t.Fatalf("%d warnings for a burst of %v", got, length)
			}
		}
	})
}

func TestShortageIsReportedBeforeALongWaitEnds(t *testing.T) {
	var wait atomic.Int64
	stall := func(string) { time.Sleep(time.Duration(wait.Swap(0))) }
	runStalled(t, 1, stall, func(t *testing.T, c *clustertest.Cluster, warnings func(string) int) {
		wait.Store(int64(20 * time.Second))
		time.Sleep(7 * time.Second)
		if got, delay := warnings("a"), c.Node("a").Status().SchedulingDelay; got != 1 || delay < 6*time.Second {
			t.Errorf("%d warnings and a delay of %v, want 1 and over 6 s", got, delay)
		}
		time.Sleep(15 * time.Second)
	})
}

func TestLoadWithShortGapsIsAShortage(t *testing.T) {
	var q queues
	runStalled(t, 1, q.wait, func(t *testing.T, c *clustertest.Cluster, warnings func(string) int) {
		for round := range 8 {
			q.set(100*time.Millisecond, "a")
			time.Sleep(3 * time.Second)
			q.set(0, "a")
			time.Sleep(1500 * time.Millisecond)
			if round >= 2 && c.Node("a").Status().SchedulingDelay == 0 {
				t.Errorf("no shortage in gap %d", round)
			}
		}
		if got := warnings("a"); got != 1 {
			t.Errorf("%d warnings, want 1", got)
		}
	})
}

func TestSurveyShowsWhichMemberIsShortOfCPU(t *testing.T) {
	var q queues
	runStalled(t, 3, q.wait, func(t *testing.T, c *clustertest.Cluster, _ func(string) int) {
		askers, busy := append(c.IDs(), c.AddMirror()), c.Followers()[0]
		const queue = 300 * time.Millisecond
		expect := func(asker string) {
			t.Helper()
			for _, r := range c.Node(asker).Survey(t.Context()) {
				if want := map[string]time.Duration{busy: queue}[r.ID]; r.Err != nil || r.SchedulingDelay != want {
					t.Errorf("%s sees %s with the delay %v and the error %v, want %v", asker, r.ID, r.SchedulingDelay, r.Err, want)
				}
			}
		}
		q.set(queue, busy)
		time.Sleep(10 * time.Second)
		for _, asker := range askers {
			expect(asker)
		}
		c.Lag(busy, 400*time.Millisecond) // the poll has time for only two round trips
		expect(c.Leader())
	})
}

func TestSurveyShowsAMemberThatReportsNoSchedulingDelay(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		testhook.ComponentsOf(c.Node("b")).Transport.Handle(peer.KindScheduling, func(context.Context, string, []byte) ([]byte, error) {
			return nil, transport.ErrNoHandler
		})
		r := c.Node("a").Survey(t.Context())[1]
		if r.ID != "b" || r.Err != nil || !r.Ready || r.Version == "" || r.SchedulingDelay != 0 {
			t.Errorf("the report is %+v", r)
		}
	})
}

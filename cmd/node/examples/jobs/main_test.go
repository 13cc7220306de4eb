package main

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// start runs a scheduler on each node until the test ends.
func start(t *testing.T, c *clustertest.Cluster) (schedulers []*scheduler) {
	ctx, cancel := context.WithCancel(t.Context())
	var instances sync.WaitGroup
	for _, id := range c.IDs() {
		s := newScheduler(id, c.Node(id))
		schedulers = append(schedulers, s)
		instances.Go(func() { s.run(ctx) })
	}
	t.Cleanup(instances.Wait)
	t.Cleanup(cancel)
	return schedulers
}

func list(s *scheduler) string {
	response := httptest.NewRecorder()
	s.ServeHTTP(response, nil)
	return response.Body.String()
}

func TestEveryOrderIsServedAlthoughAnInstanceDies(t *testing.T) {
	if testing.Short() {
		t.Skip("takes too long for -short")
	}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		began, schedulers := time.Now().Truncate(time.Second), start(t, c)
		c.Advance(30 * time.Second)
		c.Kill("c")
		c.Advance(2 * time.Minute)
		reports := list(schedulers[0])
		for i := 2; i < 29; i++ {
			if at := began.Add(time.Duration(i) * time.Second).UTC().Format(time.RFC3339); !strings.Contains(reports, at+": customer-") {
				t.Errorf("the report of %s is missing", at)
			}
		}
		if !strings.Contains(reports, "made by c") || strings.Count(reports, "\n") < 120 {
			t.Errorf("listed are\n%s", reports)
		}
	})
}

func TestInstanceStopsAtOnceAndReturnsItsJobs(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		s := newScheduler("a", c.Node("a"))
		for i := range 5 {
			lasts := 4*time.Second + time.Duration(i)*130*time.Millisecond
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			began := time.Now()
			s.run(ctx)
			cancel()
			queues, _ := s.node.Tree().Get(tree.Path{"queues"})
			if late := time.Since(began) - lasts; late > 100*time.Millisecond || strings.Contains(queues.Value().String(), `"taken"`) {
				t.Errorf("the stop took %v, and left %v", late, queues.Value())
			}
		}
		if list(s) == "" {
			t.Error("no report was made")
		}
	})
}

func TestReportsArePurgedAtNightInBerlin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2000, 1, 1, 2, 29, 30, 0, time.UTC)))
		c := clustertest.New(t, 1)
		s := start(t, c)[0]
		c.Advance(20 * time.Second)
		first, _, _ := strings.Cut(list(s), "\n")
		if c.Advance(20 * time.Second); first == "" || strings.Contains(list(s), first) {
			t.Errorf("%q is among\n%s", first, list(s))
		}
	})
}

func TestWorkResumesAfterAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("takes too long for -short")
	}
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		s := start(t, c)[0]
		c.Advance(10 * time.Second)
		c.Partition("a")
		c.Advance(20 * time.Second)
		c.Heal()
		before := list(s)
		c.Advance(time.Minute)
		for _, by := range []string{"made by a", "made by b"} {
			if made := strings.Count(list(s), by) - strings.Count(before, by); made < 5 {
				t.Errorf("%d reports were %s after the outage", made, by)
			}
		}
	})
}

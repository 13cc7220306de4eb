package writes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// medianLatency makes writes at random times, a thousand per second on average.
func medianLatency(t *testing.T, node *cluster.Node, writes int) time.Duration {
	random, latencies := rand.New(rand.NewPCG(1, 2)), make([]time.Duration, writes)
	var writers sync.WaitGroup
	for i := range writes {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Millisecond)))
		writers.Go(func() {
			began := time.Now()
			if _, err := node.Set(t.Context(), tree.Path{strconv.Itoa(i)}, int64(began.UnixNano())); err != nil {
				t.Error(err)
			}
			latencies[i] = time.Since(began)
		})
	}
	writers.Wait()
	slices.Sort(latencies)
	return latencies[writes/2]
}

// TestWriteTakesNoNeedlessRoundTrip runs in virtual time, where only the network takes any.
func TestWriteTakesNoNeedlessRoundTrip(t *testing.T) {
	for _, roundTrip := range []time.Duration{2 * time.Millisecond, 20 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				for _, from := range c.IDs() {
					for _, to := range c.IDs() {
						c.Network().Delay(from, to, roundTrip/2)
					}
				}
				c.Advance(5 * time.Second) // until the heartbeats have measured the delay
				for id, least := range map[string]float64{c.Leader(): 1, c.Followers()[0]: 1} {
					took := float64(medianLatency(t, c.Node(id), 500)) / float64(roundTrip)
					t.Logf("the median write takes %.2f round trips, and at least %v are needed", took, least)
					if took < least || took > 1.25*least {
						t.Fail()
					}
				}
			})
		})
	}
}

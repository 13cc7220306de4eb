package turns_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

func TestTurnOfEachMemberTakesOneRoundTrip(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		const roundTrip, rounds = 2 * ms, 100
		c.SetLatency(roundTrip, 0)
		counts, longest := loop(3, rounds*3*roundTrip, func(i int) { must(t, nodes[i], add(hot)) })
		t.Log(counts, longest)
		if slices.Min(counts) < rounds*8/10 {
			t.Errorf("the members made %v updates in the time of %d each", counts, rounds)
		}
		wantCount(t, c, counts[0]+counts[1]+counts[2])
	})
}

func TestTurnThatChangesNothingPassesToTheNextInLine(t *testing.T) {
	errNothing := errors.New("nothing to do")
	inRegion(t, func(t *testing.T, _ *clustertest.Cluster, nodes []*cluster.Node) {
		idleTurns := 0
		_, longest := loop(3, time.Second, func(i int) {
			runs := 0
			_, err := nodes[i].Transact(t.Context(), func(tx *cluster.Tx) error {
				if runs++; i == 1 && runs > 1 { // the first run has asked for a turn
					idleTurns++
					time.Sleep(10 * ms)
					return errNothing
				}
				return add(hot)(tx)
			})
			if err != nil && !errors.Is(err, errNothing) {
				t.Error(err)
			}
		})
		if idleTurns < 10 || longest > 100*ms {
			t.Errorf("a call took %v beside %d turns without a write", longest, idleTurns)
		}
	})
}

func TestFollowerStopsTakingTurnsWhenItIsAlone(t *testing.T) {
	inRegion(t, func(t *testing.T, c *clustertest.Cluster, nodes []*cluster.Node) {
		const roundTrip, rounds = 2 * ms, 50
		c.SetLatency(roundTrip, 0)
		loop(2, 20*ms, func(i int) { must(t, nodes[i], add(hot)) })
		alone := func(int) { must(t, nodes[1], add(hot)) }
		loop(1, 400*ms, alone)
		counts, _ := loop(1, rounds*roundTrip, alone)
		if counts[0] < rounds*8/10 {
			t.Errorf("the follower made %d updates in %d round trips", counts[0], rounds)
		}
	})
}

package members

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// mustKnowZones checks the zones that every running member reports.
func mustKnowZones(v *testcluster.Virtual, want string) {
	v.T.Helper()
	time.Sleep(5 * time.Second)
	for id, node := range v.Nodes {
		if got := fmt.Sprint(cluster.ZonesOf(node.Members())); got != want {
			v.T.Errorf("%s reports the zones %s, want %s", id, got, want)
		}
	}
}

func TestEveryMemberLearnsTheZones(t *testing.T) {
	testcluster.Run(t, 3, scenarios.InZones("west west -"), func(t *testing.T, v *testcluster.Virtual) {
		mustKnowZones(v, "[{west 2 2 true}]")
		v.Stop("a")
		v.Stop("c")
		v.Tune = scenarios.InZones("- - east")
		v.Start("c")
		mustKnowZones(v, "[{east 1 1 false} {west 2 2 true}]")
		v.Start("a")
		mustKnowZones(v, "[{east 1 1 false} {west 1 1 false}]")
		v.Tune = scenarios.InZones("- - -")
		v.Upgrade("b")
		v.Upgrade("c")
		mustKnowZones(v, "[]")
	})
}

func TestInvalidZoneIsRejected(t *testing.T) {
	err := cluster.Config{Dev: true, Zone: "west,east"}.Validate()
	if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "Zone") {
		t.Errorf("got %v", err)
	}
}

func TestLeaderCorrectsAPoorSpread(t *testing.T) {
	testcluster.Run(t, 3, scenarios.InZones("west west east east north"), func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		v.Joined("e")
		v.AwaitMembers("a* b c* d e*")
		v.Stop("b")
		v.Stop("a")
		v.Set("c", 1)
	})
}

func TestExchangeOfVotersWaitsForAHungDisk(t *testing.T) {
	t.Run("of a voter", func(t *testing.T) { testExchangeWithHungDisk(t, "c") })
	t.Run("of the spare", func(t *testing.T) { testExchangeWithHungDisk(t, "d") })
}

func testExchangeWithHungDisk(t *testing.T, id string) {
	onDisks, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, func(cfg *cluster.Config) { onDisks(cfg); scenarios.InZones("west west east north")(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		letGo := scenarios.HangDisk(v, disks[id])
		for range 150 { // a member stops once its disk has hung for 20 s
			if time.Sleep(100 * time.Millisecond); testcluster.Suffrage(v.Nodes["a"]) != "a* b* c* d" {
				t.Errorf("the members are %s", testcluster.Suffrage(v.Nodes["a"]))
				break
			}
		}
		letGo()
		v.AwaitMembers("a* b c* d*")
	})
}

// If e got its vote while c still had one, two of four voters would be down.
func TestWritesContinueWhenAVoterAndItsReplacementFail(t *testing.T) {
	tier.Long(t)
	for _, failsAt := range []string{"a* b* c* d e", "a* b* c d e", "a* b* c d e*"} {
		testcluster.Run(t, 3, scenarios.InZones("west east north west north"), func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("a")
			v.Joined("d")
			v.Joined("e")
			v.Stop("c")
			time.Sleep(19 * time.Second)
			for i := 0; testcluster.Suffrage(v.Nodes["a"]) != failsAt; i++ {
				if time.Sleep(10 * time.Millisecond); i == 1000 {
					t.Fatalf("the members are %s, want %s", testcluster.Suffrage(v.Nodes["a"]), failsAt)
				}
			}
			v.Stop("e")
			for i := range 25 {
				if _, err := v.Nodes["b"].Set(testcluster.Within(t, 100*time.Millisecond), tree.Path{"n"}, i); err != nil {
					t.Fatalf("%d s after a failure at %s: %v", i, failsAt, err)
				}
				time.Sleep(time.Second)
			}
			v.AwaitMembers("a* b* c d* e")
			v.Start("c")
			v.AwaitMembers("a* b* c* d e")
		})
	}
}

// The leader's polls miss a restart that takes less than a second.
func TestSpareThatKeepsRestartingDisplacesNoVoter(t *testing.T) {
	testcluster.Run(t, 3, scenarios.InZones("west west east north"), func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
		for range 6 {
			v.Stop("d")
			v.Join("d")
			time.Sleep(4 * time.Second)
		}
		if got := testcluster.Suffrage(v.Nodes["a"]); got != "a* b* c* d" {
			t.Errorf("the members are %s", got)
		}
		v.AwaitMembers("a* b c* d*")
	})
}

func TestMemberThatAnOperatorPromotesReplacesTheVoterOfItsZone(t *testing.T) {
	testcluster.Run(t, 3, scenarios.InZones("west east north north"), func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		if err := v.Joined("d").PromoteMember(testcluster.Within(t, time.Minute), "d"); err != nil {
			t.Fatal(err)
		}
		v.AwaitMembers("a* b* c d*")
	})
}

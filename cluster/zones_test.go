package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
)

// inZones gives the members a, b and so on the zones in a list, where "-" is none.
func inZones(list string) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		withToken(cfg)
		cfg.Zone, cfg.ReplaceAfter = strings.Trim(strings.Fields(list)[cfg.ID[0]-'a'], "-"), 20*time.Second
	}
}

// mustKnowZones checks the zones that every running member reports.
func (v *virtual) mustKnowZones(want string) {
	v.t.Helper()
	time.Sleep(5 * time.Second)
	for id, node := range v.nodes {
		if got := fmt.Sprint(cluster.ZonesOf(node.Members())); got != want {
			v.t.Errorf("%s reports the zones %s, want %s", id, got, want)
		}
	}
}

func TestEveryMemberLearnsTheZones(t *testing.T) {
	inVirtualTime(t, 3, inZones("west west -"), func(t *testing.T, v *virtual) {
		v.mustKnowZones("[{west 2 2 true}]")
		v.stop("a")
		v.stop("c")
		v.tune = inZones("- - east")
		v.start("c")
		v.mustKnowZones("[{east 1 1 false} {west 2 2 true}]")
		v.start("a")
		v.mustKnowZones("[{east 1 1 false} {west 1 1 false}]")
		v.tune = inZones("- - -")
		v.upgrade("b")
		v.upgrade("c")
		v.mustKnowZones("[]")
	})
}

func TestInvalidZoneIsRejected(t *testing.T) {
	err := cluster.Config{Dev: true, Zone: "west,east"}.Validate()
	if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "Zone") {
		t.Errorf("got %v", err)
	}
}

func TestLeaderCorrectsAPoorSpread(t *testing.T) {
	inVirtualTime(t, 3, inZones("west west east east north"), func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		v.joined("e")
		v.awaitMembers("a* b c* d e*")
		v.stop("b")
		v.stop("a")
		v.set("c", 1)
	})
}

func TestExchangeOfVotersWaitsForAHungDisk(t *testing.T) {
	t.Run("of a voter", func(t *testing.T) { testExchangeWithHungDisk(t, "c") })
	t.Run("of the spare", func(t *testing.T) { testExchangeWithHungDisk(t, "d") })
}

func testExchangeWithHungDisk(t *testing.T, id string) {
	onDisks, disks := onFailingDisks()
	inVirtualTime(t, 3, func(cfg *cluster.Config) { onDisks(cfg); inZones("west west east north")(cfg) }, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		letGo := v.hangDisk(disks[id])
		for range 150 { // a member stops once its disk has hung for 20 s
			if time.Sleep(100 * time.Millisecond); suffrage(v.nodes["a"]) != "a* b* c* d" {
				t.Errorf("the members are %s", suffrage(v.nodes["a"]))
				break
			}
		}
		letGo()
		v.awaitMembers("a* b c* d*")
	})
}

// If e got its vote while c still had one, two of four voters would be down.
func TestWritesContinueWhenAVoterAndItsReplacementFail(t *testing.T) {
	for _, failsAt := range []string{"a* b* c* d e", "a* b* c d e", "a* b* c d e*"} {
		inVirtualTime(t, 3, inZones("west east north west north"), func(t *testing.T, v *virtual) {
			v.leadBy("a")
			v.joined("d")
			v.joined("e")
			v.stop("c")
			time.Sleep(19 * time.Second)
			for i := 0; suffrage(v.nodes["a"]) != failsAt; i++ {
				if time.Sleep(10 * time.Millisecond); i == 1000 {
					t.Fatalf("the members are %s, want %s", suffrage(v.nodes["a"]), failsAt)
				}
			}
			v.stop("e")
			for i := range 25 {
				if _, err := v.nodes["b"].Set(within(t, 100*time.Millisecond), path("n"), i); err != nil {
					t.Fatalf("%d s after a failure at %s: %v", i, failsAt, err)
				}
				time.Sleep(time.Second)
			}
			v.awaitMembers("a* b* c d* e")
			v.start("c")
			v.awaitMembers("a* b* c* d e")
		})
	}
}

func TestZonesDuringAnUpgrade(t *testing.T) {
	inVirtualTime(t, 0, inZones("- - -"), func(t *testing.T, v *virtual) {
		v.startAt(fsm.ZoneLevel - 1)
		v.tune = inZones("west west east north")
		v.upgrade("a")
		v.upgrade("b")
		v.joined("d")
		v.leadBy("a")
		time.Sleep(20 * time.Second)
		if got := fmt.Sprint(cluster.ZonesOf(v.nodes["b"].Members())); got != "[{north 1 0 false} {west 2 2 true}]" {
			t.Errorf("the zones are %s", got)
		}
		if err := v.nodes["a"].SetSettings(within(t, time.Minute), cluster.Settings{LeaderZones: "east"}); !errors.Is(err, cluster.ErrLevel) {
			t.Errorf("setting the leader zones gives %v", err)
		}
		v.upgrade("c")
		v.awaitMembers("a* b c* d*")
	})
}

// The leader's polls miss a restart that takes less than a second.
func TestSpareThatKeepsRestartingDisplacesNoVoter(t *testing.T) {
	inVirtualTime(t, 3, inZones("west west east north"), func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
		for range 6 {
			v.stop("d")
			v.join("d")
			time.Sleep(4 * time.Second)
		}
		if got := suffrage(v.nodes["a"]); got != "a* b* c* d" {
			t.Errorf("the members are %s", got)
		}
		v.awaitMembers("a* b c* d*")
	})
}

func TestMemberThatAnOperatorPromotesReplacesTheVoterOfItsZone(t *testing.T) {
	inVirtualTime(t, 3, inZones("west east north north"), func(t *testing.T, v *virtual) {
		v.leadBy("a")
		if err := v.joined("d").PromoteMember(within(t, time.Minute), "d"); err != nil {
			t.Fatal(err)
		}
		v.awaitMembers("a* b* c d*")
	})
}

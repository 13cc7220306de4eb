package reconfig

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// layout simulates the autopilot. Its text has one word for each member: the zone's letter, in upper case for
// a voter, and then "!" for a member that has long been down. X is no zone, P is the leader zone, and the first member leads.
type layout struct {
	members []health
	spread  spread
	now     time.Time
}

const testReplaceAfter = 10 * time.Minute

func newLayout(text string) *layout {
	l := &layout{now: time.Unix(1e9, 0)}
	for i, word := range strings.Fields(text) {
		zone := strings.ToLower(word[:1])
		h := health{id: fmt.Sprint(i), self: i == 0, voter: zone != word[:1], zone: strings.Trim(zone, "x"), rank: rankOf(leaderZones{list: "p"}, zone)}
		if len(word) == 1 {
			h.healthySince = l.now.Add(-time.Hour)
		}
		l.members = append(l.members, h)
	}
	return l
}

// step lets 20 s pass, and makes and returns the autopilot's change, if any.
func (l *layout) step(wanted int) string {
	l.now = l.now.Add(20 * time.Second)
	for i := range l.members {
		h := &l.members[i]
		if h.eligibleSince = h.healthySince; !h.healthySince.IsZero() {
			h.lastResponse = l.now
		}
	}
	next, ok := nextVoterChange(l.members, wanted, l.now, testReplaceAfter)
	if !ok {
		if next, ok = l.spread.next(l.members, wanted, l.now, testReplaceAfter); !ok {
			return ""
		} else if next.Action == Promote {
			l.spread.enlarged = len(l.spread.voters) + 1
		}
	}
	l.members[slices.Index(idsOf(l.members), next.Member)].voter = next.Action == Promote
	return map[changeAction]string{Promote: "+", Demote: "-"}[next.Action] + next.Member
}

// margin returns how many more voters may fail after the loss of a zone.
func (l *layout) margin(lost string) int {
	voters, alive := 0, 0
	for _, h := range l.members {
		if h.voter {
			if voters++; !h.healthySince.IsZero() && h.zone != lost {
				alive++
			}
		}
	}
	return alive - (voters/2 + 1)
}

func TestVotersSpreadOverZones(t *testing.T) {
	for _, c := range []struct {
		members string
		wanted  int
		want    string
	}{
		{"X X X x", 3, ""},
		{"A B C p", 3, "+3-2"},
		{"A X C p", 3, "+3-1"},
		{"X B C p", 3, "+3-0"},
		{"A X C P", 3, "-1"},
		{"A X X p", 3, ""},
		{"A B P p", 3, ""},
		{"A B C p!", 3, ""},
		{"A B C D E p", 5, "+5-4"},
		{"X X X X", 3, ""},
		{"W E N w e", 3, ""},
		{"W W E e", 3, ""},
		{"W W E e n", 3, "+4-1"},
		{"W W W e n", 3, "+3-2+4-1"},
		{"W W W E N e", 5, "+5-2"},
		{"W W E n", 5, "+3-1"},
		{"W W X n", 3, ""},
		{"W W E x", 3, ""},
		{"W W E n!", 3, ""},
		{"W w w e n", 3, "+3+4"},
		{"W E N! w n", 3, "-2+4"},
		{"W E N! w x", 3, "-2+4"},
		{"W E N! w", 3, "-2+3"},
		{"W W E N", 3, "-1"},
		{"W W E N", 4, ""},
		{"W W E N", 5, "-1"},
		{"W E N S", 5, ""},
	} {
		l, got := newLayout(c.members), ""
		for range 20 {
			got += l.step(c.wanted)
		}
		if got != c.want {
			t.Errorf("%s, with %d voters wanted: got %q, want %q", c.members, c.wanted, got, c.want)
		}
	}
}

func TestExchangeDemotesAVoterThatFailsMeanwhile(t *testing.T) {
	for _, failing := range []int{1, 2, 3} {
		for _, newLeader := range []bool{false, true} {
			l := newLayout("W W E n")
			first := l.step(3)
			if l.members[failing].healthySince = (time.Time{}); newLeader {
				l.spread = spread{}
			}
			if got, want := first+l.step(3), fmt.Sprint("+3-", failing); got != want {
				t.Errorf("with a new leader %v: got %q, want %q", newLeader, got, want)
			}
		}
	}
}

func TestSpreadingNeverToleratesLessAndEnds(t *testing.T) {
	for seed := range uint64(2000) {
		r, text := rand.New(rand.NewPCG(seed, 0)), ""
		wanted := 3 + 2*r.IntN(3)
		for i := range wanted + r.IntN(4) {
			zone := []string{"w ", "w ", "e ", "n ", "s "}[r.IntN(5)]
			if i < wanted {
				zone = strings.ToUpper(zone)
			}
			text += zone
		}
		l, start := newLayout(text), newLayout(text)
		for i := range 20 {
			if r.IntN(4) == 0 && i < 6 {
				l.spread = spread{} // another election
			}
			change := l.step(wanted)
			if change != "" && i > 15 || l.margin("") < start.margin("") {
				t.Fatalf("%s: step %d is %q, after which %d voters may fail", text, i, change, l.margin(""))
			}
			for _, zone := range []string{"w", "e", "n", "s"} {
				if start.margin(zone) >= 0 && l.margin(zone) < 0 {
					t.Fatalf("%s: %q makes zone %s critical", text, change, zone)
				}
			}
		}
		count := votersByZone(l.members, func(health) bool { return true })
		for _, h := range l.members {
			for _, other := range count {
				if !h.voter && count[h.zone]+1 < other {
					t.Fatalf("%s: the spread is %v, and zone %s has a spare member", text, count, h.zone)
				}
			}
		}
	}
}

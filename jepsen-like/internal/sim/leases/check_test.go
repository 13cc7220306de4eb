package leases

import (
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	ms = time.Millisecond
	// ledUntil is the time of the last evidence of a leader, which comes every 50 ms.
	ledUntil = 1500 * ms
)

// Each history has one item, inserted between 10 and 20 ms with a lease of 100 ms.
func TestLeaseChecker(t *testing.T) {
	with, without := treesOfOne(t)
	gone := func(at time.Duration) observation { return observation{-1, at, without} }
	there := func(at time.Duration) observation { return observation{at, at + ms, with} }
	inserted := grant{100 * ms, 10 * ms, 20 * ms}
	refreshed := grant{100 * ms, 50 * ms, 60 * ms}
	shorter, unknown := grant{10 * ms, 50 * ms, 60 * ms}, grant{10 * ms, 50 * ms, never}
	stays := grant{forever, 50 * ms, 60 * ms}
	for name, c := range map[string]struct {
		grants   []grant
		removals []time.Duration
		seen     observation
		healed   time.Duration
		want     string
	}{
		"expires with the lease":             {[]grant{inserted}, nil, gone(110 * ms), 0, ""},
		"expires early":                      {[]grant{inserted}, nil, gone(109 * ms), 0, "until 110ms"},
		"expires early, removed later":       {[]grant{inserted}, []time.Duration{80 * ms}, gone(79 * ms), 0, "until 110ms"},
		"it was removed":                     {[]grant{inserted}, []time.Duration{80 * ms}, gone(81 * ms), 0, ""},
		"renewed, expires on time":           {[]grant{inserted, refreshed}, nil, gone(150 * ms), 0, ""},
		"renewed, expires early":             {[]grant{inserted, refreshed}, nil, gone(149 * ms), 0, "until 150ms"},
		"shortened":                          {[]grant{inserted, shorter}, nil, gone(60 * ms), 0, ""},
		"shortened, expires early":           {[]grant{inserted, shorter}, nil, gone(59 * ms), 0, "until 60ms"},
		"possibly shortened":                 {[]grant{inserted, unknown}, nil, gone(60 * ms), 0, ""},
		"renewed after expiry":               {[]grant{inserted, unknown, {100 * ms, 70 * ms, 80 * ms}}, nil, gone(60 * ms), 0, "renewed later"},
		"expires after persist":              {[]grant{inserted, stays}, nil, gone(time.Hour), 0, "until 1000h"},
		"it stays":                           {[]grant{inserted, stays}, nil, there(time.Hour), 1, ""},
		"present within the bound":           {[]grant{inserted}, nil, there(370 * ms), 1, ""},
		"present after the bound":            {[]grant{inserted}, nil, there(371 * ms), 1, "expired late"},
		"present after a leader change":      {[]grant{inserted}, nil, there(1570 * ms), 0, ""},
		"present long after a leader change": {[]grant{inserted}, nil, there(1571 * ms), 0, "expired late"},
		"present without a leader":           {[]grant{inserted}, nil, there(ledUntil + time.Hour), 0, ""},
		"it may have been granted later":     {[]grant{inserted, unknown}, nil, there(1571 * ms), 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			l := &Workload{healed: c.healed, observations: []observation{c.seen}}
			l.items = []*leased{{number: 1, created: with.Revision(), grants: c.grants, removals: c.removals}}
			for at := time.Duration(0); at <= ledUntil; at += 50 * ms {
				l.leaders.made(at, at)
			}
			findings, _ := l.Check()
			findings = slices.DeleteFunc(findings, func(f string) bool { return strings.Contains(f, "inconclusive") })
			if (c.want == "") != (len(findings) == 0) || !strings.Contains(strings.Join(findings, "\n"), c.want) {
				t.Errorf("found %q, want %q", findings, c.want)
			}
		})
	}
}

// treesOfOne returns a tree with the first item, and one in which it is gone.
func treesOfOne(t *testing.T) (with, without *tree.Tree) {
	x := &leased{number: 1}
	with, _, err := cluster.Transaction{Then: []cluster.Op{x.inserting()}}.Try(tree.New())
	if err != nil {
		t.Fatal(err)
	}
	without, _, err = cluster.Transaction{Then: []cluster.Op{cluster.Remove(x.path())}}.Try(with)
	if err != nil {
		t.Fatal(err)
	}
	return with, without
}

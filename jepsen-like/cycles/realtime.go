package cycles

import (
	"cmp"
	"slices"
)

// moment is the start or the end of a transaction.
type moment struct {
	at   int64
	ends bool
	of   int
}

// addRealtime adds the transitive reduction of the real-time order: enough edges from completed
// transactions to later ones that all others follow.
func (a *analysis) addRealtime(g *graph) {
	// latest holds the completed transactions that no other completed one follows. before holds the
	// value of latest at each transaction's start.
	var latest []int
	before := make(map[int][]int)
	for _, m := range a.moments() {
		if !m.ends {
			before[m.of] = latest
			for _, from := range latest {
				g.add(from, m.of, Realtime, "")
			}
			continue
		}
		past := before[m.of]
		delete(before, m.of)
		rest := slices.DeleteFunc(slices.Clone(latest), func(i int) bool { return slices.Contains(past, i) })
		latest = append(rest, m.of)
	}
}

// moments returns the starts and ends of committed transactions in order. At equal instants starts
// come first, which makes the transactions concurrent. An indeterminate transaction never ends.
func (a *analysis) moments() []moment {
	var starts, ends []moment
	for i, tx := range a.history {
		if a.committed[i] {
			starts = append(starts, moment{tx.Call, false, i})
		}
		if tx.Outcome == OK {
			ends = append(ends, moment{tx.Return, true, i})
		}
	}
	moments := append(starts, ends...)
	slices.SortStableFunc(moments, func(x, y moment) int { return cmp.Compare(x.at, y.at) })
	return moments
}

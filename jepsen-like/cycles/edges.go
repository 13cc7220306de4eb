package cycles

import (
	"cmp"
	"fmt"
	"slices"
)

// graph has the edges that leave each transaction.
type graph struct{ out [][]Edge }

func (g *graph) add(from, to int, kind Kind, why string) {
	if from != to {
		g.out[from] = append(g.out[from], Edge{from, to, kind, why})
	}
}

// graph builds the edges between the transactions that certainly committed.
func (a *analysis) graph() *graph {
	g := &graph{out: make([][]Edge, len(a.history))}
	a.findUnread()
	for _, key := range a.keys() {
		a.addWrites(g, key)
	}
	for _, r := range a.reads {
		if !a.broken[r.key] {
			a.addRead(g, r)
		}
	}
	a.addProcesses(g)
	a.addRealtime(g)
	return g
}

// addWrites adds the ww edges of a key. Appends that were never read follow all that were.
func (a *analysis) addWrites(g *graph, key string) {
	var last *element
	for _, value := range a.orders[key] {
		e := element{key, value}
		if !a.committed[a.writers[e]] {
			continue
		}
		if last != nil {
			g.add(a.writers[*last], a.writers[e], WW, fmt.Sprintf("%v before %v", *last, e))
		}
		last = &e
	}
	if last == nil {
		return
	}
	for _, e := range a.unread[key] {
		g.add(a.writers[*last], a.writers[e], WW, fmt.Sprintf("%v before %v", *last, e))
	}
}

// findUnread finds the committed appends that no read has. Lists only grow, so every read of the
// key precedes them.
func (a *analysis) findUnread() {
	read := map[element]bool{}
	for key, values := range a.orders {
		for _, value := range values {
			read[element{key, value}] = true
		}
	}
	a.unread = map[string][]element{}
	for e, writer := range a.writers {
		if a.committed[writer] && !read[e] && !a.lost[e] {
			a.unread[e.key] = append(a.unread[e.key], e)
		}
	}
	for _, unread := range a.unread {
		slices.SortFunc(unread, func(x, y element) int { return cmp.Compare(x.value, y.value) })
	}
}

// addRead adds the wr edge from the list's last writer, and the rw edges to its next writers.
func (a *analysis) addRead(g *graph, r read) {
	list := r.outside()
	if len(list) > 0 {
		e := element{r.key, list[len(list)-1]}
		if writer := a.writers[e]; a.committed[writer] {
			g.add(writer, r.by, WR, fmt.Sprintf("read %v as the last element", e))
		}
	}
	for _, e := range a.next(r.key, len(list)) {
		g.add(r.by, a.writers[e], RW, fmt.Sprintf("did not read %v", e))
	}
}

// next returns the element that follows the first n of a key's list, or several if their order is
// unknown.
func (a *analysis) next(key string, n int) []element {
	for _, value := range a.orders[key][n:] {
		if e := (element{key, value}); a.committed[a.writers[e]] {
			return []element{e}
		}
	}
	return a.unread[key]
}

// addProcesses adds an edge from each OK transaction to the next one of its process. An
// indeterminate transaction may commit after the next one.
func (a *analysis) addProcesses(g *graph) {
	former := map[int]int{}
	for _, i := range a.byCall() {
		process := a.history[i].Process
		if from, ok := former[process]; ok && a.committed[i] {
			g.add(from, i, Process, "")
		}
		if a.history[i].Outcome == OK {
			former[process] = i
		}
	}
}

// byCall returns the transactions in invocation order.
func (a *analysis) byCall() []int {
	order := make([]int, len(a.history))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(x, y int) int {
		return cmp.Compare(a.history[x].Call, a.history[y].Call)
	})
	return order
}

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

package cycles

import (
	"cmp"
	"fmt"
	"maps"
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
	for _, key := range slices.Sorted(maps.Keys(a.orders)) {
		if !a.broken[key] {
			a.addWrites(g, key)
		}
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
	byCall := make([]int, len(a.history))
	for i := range byCall {
		byCall[i] = i
	}
	slices.SortStableFunc(byCall, func(x, y int) int { return cmp.Compare(a.history[x].Call, a.history[y].Call) })
	for _, i := range byCall {
		process := a.history[i].Process
		if from, ok := former[process]; ok && a.committed[i] {
			g.add(from, i, Process, "")
		}
		if a.history[i].Outcome == OK {
			former[process] = i
		}
	}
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

// pattern is a class of cycles: the edges that it allows, and whether exactly one of them is rw.
type pattern struct {
	name    Name
	allowed kinds
	single  bool
}

// patterns returns the classes to search for, most informative first: those without process or
// real-time edges, and those with fewer kinds of edges.
func patterns() []pattern {
	var all []pattern
	for _, more := range []kinds{0, of(Process), of(Process, Realtime)} {
		all = append(all,
			pattern{G0, of(WW) | more, false},
			pattern{G1c, of(WW, WR) | more, false},
			pattern{GSingle, of(WW, WR, RW) | more, true},
			pattern{G2Item, of(WW, WR, RW) | more, false})
	}
	return all
}

// anomalies returns, for each component, the shortest cycle of the first pattern that it contains.
func (g *graph) anomalies(history []Transaction) []Anomaly {
	var found []Anomaly
	reported := make([]bool, len(g.out))
	for _, p := range patterns() {
		for _, component := range g.components(p.allowed) {
			// Skip a component that contains a cycle that is already reported.
			if slices.ContainsFunc(component, func(i int) bool { return reported[i] }) {
				continue
			}
			s := &search{graph: g, component: slices.Sorted(slices.Values(component)), inside: map[int]bool{}, by: map[int]Edge{}}
			for _, i := range component {
				s.inside[i] = true
			}
			cycle := s.shortest(p)
			if p.allowed.has(Realtime) {
				cycle = shorten(cycle, history)
			}
			for _, edge := range cycle {
				reported[edge.From] = true
			}
			if cycle != nil {
				found = append(found, cycleAnomaly(p.name, cycle, history))
			}
		}
	}
	return found
}

// search finds paths within one component.
type search struct {
	*graph
	component []int
	inside    map[int]bool
	// by holds the edge by which each transaction was first reached.
	by map[int]Edge
}

// shortest returns the shortest cycle of a pattern, or nil. It tries each possible first edge and
// searches for a path back.
func (s *search) shortest(p pattern) []Edge {
	rest := p.allowed
	if p.single {
		rest &^= of(RW)
	}
	var best []Edge
	for _, i := range s.component {
		for _, first := range s.out[i] {
			if p.single && first.Kind != RW || !p.allowed.has(first.Kind) || !s.inside[first.To] {
				continue
			}
			back := s.path(first.To, i, rest, len(best)-1)
			if back != nil && (best == nil || len(back)+1 < len(best)) {
				best = append([]Edge{first}, back...)
			}
			if len(best) == 2 {
				return best
			}
		}
	}
	return best
}

// path returns the shortest path, or nil. A positive limit bounds its length.
func (s *search) path(from, to int, allowed kinds, limit int) []Edge {
	clear(s.by)
	s.by[from] = Edge{From: from, To: from}
	at := []int{from}
	for depth := 0; len(at) > 0 && (limit <= 0 || depth < limit); depth++ {
		var next []int
		for _, i := range at {
			for _, edge := range s.out[i] {
				if _, known := s.by[edge.To]; !known && allowed.has(edge.Kind) && s.inside[edge.To] {
					s.by[edge.To] = edge
					next = append(next, edge.To)
				}
			}
		}
		if _, reached := s.by[to]; reached {
			var path []Edge
			for i := to; i != from; i = s.by[i].From {
				path = append(path, s.by[i])
			}
			slices.Reverse(path)
			return path
		}
		at = next
	}
	return nil
}

// shorten replaces detours in a cycle with the real-time edges that they imply. It keeps the first
// edge, which may be the only rw. The cycle's name stays valid: otherwise an earlier pattern would
// have found the shorter cycle.
func shorten(cycle []Edge, history []Transaction) []Edge {
	for i := 1; i < len(cycle); i++ {
		for j := len(cycle) - 1; j > i; j-- {
			from, to := cycle[i].From, cycle[j].To
			if tx := history[from]; tx.Outcome == OK && tx.Return < history[to].Call {
				cycle = slices.Replace(cycle, i, j+1, Edge{From: from, To: to, Kind: Realtime})
				break
			}
		}
	}
	return cycle
}

// kinds is a set of kinds of edges.
type kinds uint

func of(some ...Kind) kinds {
	var set kinds
	for _, kind := range some {
		set |= 1 << kind
	}
	return set
}

func (k kinds) has(kind Kind) bool { return k&(1<<kind) != 0 }

// tarjan finds the strongly connected components. Every cycle lies within one.
type tarjan struct {
	*graph
	allowed kinds
	// index is each transaction's visit number, from 1. low is the smallest index on the stack that
	// it can reach.
	index, low []int
	onStack    []bool
	stack      []int
	met        int
	components [][]int
}

// components returns the components of more than one transaction, using only edges of the allowed
// kinds.
func (g *graph) components(allowed kinds) [][]int {
	n := len(g.out)
	t := &tarjan{graph: g, allowed: allowed, index: make([]int, n), low: make([]int, n), onStack: make([]bool, n)}
	for i := range n {
		if t.index[i] == 0 {
			t.visit(i)
		}
	}
	return t.components
}

func (t *tarjan) visit(i int) {
	t.met++
	t.index[i], t.low[i] = t.met, t.met
	t.stack, t.onStack[i] = append(t.stack, i), true
	for _, edge := range t.out[i] {
		switch {
		case !t.allowed.has(edge.Kind):
		case t.index[edge.To] == 0:
			t.visit(edge.To)
			t.low[i] = min(t.low[i], t.low[edge.To])
		case t.onStack[edge.To]:
			t.low[i] = min(t.low[i], t.index[edge.To])
		}
	}
	if t.low[i] != t.index[i] {
		return
	}
	// i is the root of a component, which is the top of the stack.
	var component []int
	for last := -1; last != i; {
		last, t.stack = t.stack[len(t.stack)-1], t.stack[:len(t.stack)-1]
		t.onStack[last] = false
		component = append(component, last)
	}
	if len(component) > 1 {
		t.components = append(t.components, component)
	}
}

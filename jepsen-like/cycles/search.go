package cycles

import "slices"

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
			cycle := newSearch(g, component).shortest(p)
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

func newSearch(g *graph, component []int) *search {
	component = slices.Sorted(slices.Values(component))
	s := &search{graph: g, component: component, inside: map[int]bool{}, by: map[int]Edge{}}
	for _, i := range component {
		s.inside[i] = true
	}
	return s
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
			next = s.step(i, allowed, next)
		}
		if _, reached := s.by[to]; reached {
			return s.trace(from, to)
		}
		at = next
	}
	return nil
}

// step appends the transactions that are first reached from i to next.
func (s *search) step(i int, allowed kinds, next []int) []int {
	for _, edge := range s.out[i] {
		if _, known := s.by[edge.To]; known || !allowed.has(edge.Kind) || !s.inside[edge.To] {
			continue
		}
		s.by[edge.To] = edge
		next = append(next, edge.To)
	}
	return next
}

// trace returns the edges of the path that was found.
func (s *search) trace(from, to int) []Edge {
	var path []Edge
	for i := to; i != from; i = s.by[i].From {
		path = append(path, s.by[i])
	}
	slices.Reverse(path)
	return path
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
	if t.low[i] == t.index[i] {
		t.pop(i)
	}
}

// pop pops the component whose root is i.
func (t *tarjan) pop(i int) {
	var component []int
	for {
		last := t.stack[len(t.stack)-1]
		t.stack = t.stack[:len(t.stack)-1]
		t.onStack[last] = false
		component = append(component, last)
		if last == i {
			break
		}
	}
	if len(component) > 1 {
		t.components = append(t.components, component)
	}
}

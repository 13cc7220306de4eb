package cycles

import (
	"fmt"
	"slices"
)

// Check returns all anomalies in a deterministic order: those of single transactions and keys
// first, then the cycles.
func Check(history []Transaction) []Anomaly {
	a := &analysis{
		history: history,
		writers: map[element]int{},
		orders:  map[string][]int{},
		broken:  map[string]bool{},
		lost:    map[element]bool{},
	}
	if a.index(); len(a.found) > 0 {
		return a.found
	}
	for i, tx := range history {
		if tx.Outcome == OK {
			a.checkTransaction(i, tx)
		}
	}
	a.findOrders()
	reported := map[element]bool{} // each element is reported once, because all later reads have it too
	for _, r := range a.reads {
		a.checkElements(r, reported)
		a.checkEnd(r)
	}
	a.findCommitted()
	a.checkLost()
	g := a.graph()
	return append(a.found, g.anomalies(history)...)
}

// analysis is what is known of a history.
type analysis struct {
	history []Transaction
	// reads are the reads of all committed transactions, in order.
	reads []read
	// writers maps each element to the transaction that tried to append it.
	writers map[element]int
	// orders has the longest list of each key.
	orders map[string][]int
	// broken holds the keys whose reads imply no consistent order.
	broken map[string]bool
	// committed marks the transactions that certainly committed.
	committed []bool
	// lost holds the acknowledged elements that a later read lacks and no read has.
	lost map[element]bool
	// unread holds each key's committed appends that no read has.
	unread map[string][]element
	found  []Anomaly
}

func (a *analysis) report(name Name, format string, args ...any) {
	a.found = append(a.found, Anomaly{Name: name, Text: fmt.Sprintf(format, args...)})
}

// reportKey is like report, and also marks the key as broken.
func (a *analysis) reportKey(key string, name Name, format string, args ...any) {
	a.broken[key] = true
	a.report(name, format, args...)
}

// index collects who appended what and who read what.
func (a *analysis) index() {
	for i, tx := range a.history {
		own := map[string]int{}
		for _, op := range tx.Ops {
			if op.Reads && tx.Outcome == OK {
				a.reads = append(a.reads, read{i, op.Key, op.List, own[op.Key]})
			}
			if !op.Reads {
				own[op.Key]++
				e := element{op.Key, op.Element}
				if other, taken := a.writers[e]; taken {
					a.report(Malformed, "T%d and T%d both append %v", other, i, e)
				}
				a.writers[e] = i
			}
		}
	}
}

// findOrders takes the longest list of each key as its version order, and reports lists that are
// not a prefix of it.
func (a *analysis) findOrders() {
	for _, r := range a.reads {
		if len(r.list) > len(a.orders[r.key]) {
			a.orders[r.key] = r.list
		}
	}
	for _, r := range a.reads {
		order := a.orders[r.key]
		for i, value := range r.list {
			if value != order[i] && !a.broken[r.key] {
				a.reportKey(r.key, IncompatibleOrder, "T%d read %d at index %d of %s, but the longest read has %d there: %v and %v",
					r.by, value, i, r.key, order[i], Read(r.key, r.list[:i+1]...), Read(r.key, order[:i+1]...))
			}
		}
	}
}

// findCommitted marks the transactions that are OK, and the indeterminate ones whose appends were read.
func (a *analysis) findCommitted() {
	a.committed = make([]bool, len(a.history))
	for i, tx := range a.history {
		a.committed[i] = tx.Outcome == OK
	}
	for key, order := range a.orders {
		for _, value := range order {
			writer, known := a.writers[element{key, value}]
			if known && a.history[writer].Outcome == Unknown {
				a.committed[writer] = true
			}
		}
	}
}

// checkTransaction compares each read with what its own transaction had read and appended before.
func (a *analysis) checkTransaction(i int, tx Transaction) {
	// whole marks the keys that were read before. For other keys, only the transaction's own
	// appends are known.
	whole, ends := map[string]bool{}, map[string][]int{}
	for _, op := range tx.Ops {
		expected := ends[op.Key]
		if !op.Reads {
			ends[op.Key] = append(slices.Clone(expected), op.Element)
			continue
		}
		at := len(op.List) - len(expected)
		if at < 0 || whole[op.Key] && at > 0 || !slices.Equal(op.List[at:], expected) {
			a.reportKey(op.Key, Internal, "T%d read %v, which contradicts its own earlier reads and appends %v", i, op, Read(op.Key, expected...))
		}
		whole[op.Key], ends[op.Key] = true, op.List
	}
}

func (a *analysis) checkElements(r read, reported map[element]bool) {
	seen := map[int]bool{}
	for _, value := range r.list {
		e := element{r.key, value}
		name, what := a.wrong(e, seen[value])
		seen[value] = true
		if name == "" || reported[e] {
			continue
		}
		reported[e] = true
		if name != G1a {
			a.broken[r.key] = true
		}
		a.report(name, "T%d read %v: %s %v", r.by, Read(r.key, r.list...), what, e)
	}
}

// wrong describes what is wrong with an element of a read.
func (a *analysis) wrong(e element, again bool) (Name, string) {
	writer, known := a.writers[e]
	switch {
	case !known:
		return Phantom, "no transaction appended"
	case again:
		return Duplicate, "it has a duplicate of"
	case a.history[writer].Outcome == Failed:
		return G1a, "a failed transaction appended"
	}
	return "", ""
}

// checkEnd reports a read that ends with an intermediate append of another transaction.
func (a *analysis) checkEnd(r read) {
	list := r.outside()
	if len(list) == 0 {
		return
	}
	e := element{r.key, list[len(list)-1]}
	writer, known := a.writers[e]
	if !known || writer == r.by || a.history[writer].Outcome == Failed {
		return
	}
	last := 0
	for _, op := range a.history[writer].Ops {
		if !op.Reads && op.Key == r.key {
			last = op.Element
		}
	}
	if last != e.value {
		a.report(G1b, "T%d read %v, but T%d appends %d after %d", r.by, Read(r.key, list...), writer, last, e.value)
	}
}

// checkLost reports acknowledged appends that no read has, although a read of the key started after
// they completed.
func (a *analysis) checkLost() {
	latest := map[string]int{} // the reader of each key that started last
	for _, r := range a.reads {
		if other, known := latest[r.key]; !known || a.history[r.by].Call > a.history[other].Call {
			latest[r.key] = r.by
		}
	}
	for i, tx := range a.history {
		for _, op := range tx.Ops {
			reader, read := latest[op.Key]
			if op.Reads || tx.Outcome != OK || a.broken[op.Key] || !read || a.history[reader].Call <= tx.Return {
				continue
			}
			if !slices.Contains(a.orders[op.Key], op.Element) {
				a.lost[element{op.Key, op.Element}] = true
				a.report(LostAppend, "%v of T%d was acknowledged at %d, but no read has it, although T%d started at %d", op, i, tx.Return, reader, a.history[reader].Call)
			}
		}
	}
}

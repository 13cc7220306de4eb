package tree

// pageBuilder collects the candidates up to the end of a selection's window, and discards the others early.
type pageBuilder struct {
	sorter
	// list[:kept] is the sorted result of the last trim. The spare capacity holds discarded candidates, whose slices are reused.
	list []candidate
	kept int
	next candidate // the argument of addNext
}

// sortBatch is the least number of surplus candidates that a pageBuilder discards at once.
const sortBatch = 256

// addNext adds p.next if it can still reach the window. The caller may then overwrite p.next and its slices.
func (p *pageBuilder) addNext() {
	if p.kept > 0 && p.compare(&p.next, &p.list[p.kept-1]) >= 0 {
		return
	}
	var unused candidate
	if spare := p.list[len(p.list):cap(p.list)]; len(spare) > 0 {
		unused = spare[0]
	}
	p.list, p.next = append(p.list, p.next), unused
	if _, to := p.window(len(p.list)); len(p.list)-to >= max(to, sortBatch) {
		p.trim()
	}
}

// trim sorts the list, and cuts it at the end of the window.
func (p *pageBuilder) trim() {
	added := p.list[p.kept:]
	sortCandidates(&p.sorter, added, func(i int) *candidate { return &added[i] })
	p.improve(p.list[:p.kept], added)
	_, p.kept = p.window(len(p.list))
	p.list = p.list[:p.kept]
}

// improve makes best the first len(best) candidates of two sorted lists, by a merge from their ends.
// It swaps candidates, so that no two share their slices.
func (p *pageBuilder) improve(best, later []candidate) {
	for i, j := len(best)-1, min(len(best), len(later))-1; j >= 0; {
		to, last := i+j+1, &later[j]
		if i >= 0 && p.compare(last, &best[i]) < 0 {
			last, i = &best[i], i-1
		} else {
			j--
		}
		if to < len(best) {
			best[to], *last = *last, best[to]
		}
	}
}

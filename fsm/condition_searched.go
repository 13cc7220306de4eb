package fsm

import "example.com/gstate/fsm/protocol"

// maxSearchWork is the total work allowed for the conditions of the kind CondSearched in one command, in the units of
// MaxQueryWork. That work depends on other writers, who must not be able to make a command too large. So it counts
// against neither MaxQueryWork nor MaxCost, and a condition that exceeds it is a conflict.
const maxSearchWork = 1 << 17

// evalSearched evaluates a CondSearched.
func (d *Draft) evalSearched(c *protocol.Condition) bool {
	before := d.searches.Work
	unchanged := d.searches.Unchanged(d.edit, c.Path, c.Searched, c.Revision)
	d.cost.finished += int64(before-d.searches.Work) * protocol.QueryWorkCost
	return unchanged
}

// decidingConditions returns the number of conditions that select the branch of t. The searches at the end of the list do not,
// because a search can fail although its result is the same. Both branches require them.
func decidingConditions(t *protocol.Transaction) int {
	n := len(t.Conditions)
	for t.HasElse && n > 0 && t.Conditions[n-1].Kind == protocol.CondSearched {
		n--
	}
	return n
}

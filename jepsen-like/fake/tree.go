package fake

import (
	"encoding/json"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
)

// decided is the model's decision on a write.
type decided struct {
	effect  model.Effect
	refusal model.Refusal
	results []any
}

// decideLocked decides a write, subject to the cluster's bug.
func (c *Cluster) decideLocked(request history.Request) (d decided, err error) {
	d.effect, d.refusal, d.results, err = c.mu.tree.Decide(c.misreadLocked(request))
	return d, err
}

// misreadLocked returns the request as the cluster's bug misinterprets it.
func (c *Cluster) misreadLocked(request history.Request) history.Request {
	exists := c.mu.tree.Has(request.Item)
	switch {
	case c.bug == DoubleInsert && request.Function == history.Insert,
		c.bug == StaleUpdate && request.Function == history.Update && !exists:
		request.Function, request.IfMatch = history.Put, 0
	case c.bug == IgnoredCondition && exists:
		request.IfMatch = 0
	case c.bug == IgnoredLock:
		request.Held = ""
	case c.bug == UncheckedReads:
		request.If = without(request.If, history.Unmodified)
	case c.bug == OldPhantom && c.heldBefore(request):
		request.If = without(request.If, history.Matches)
	}
	return request
}

// heldBefore reports whether the conditions held in the old tree.
func (c *Cluster) heldBefore(request history.Request) bool {
	_, refusal, _, err := c.mu.old.Decide(request)
	return err == nil && refusal.Code == ""
}

// without returns the conditions except those of one function.
func without(conditions []history.Clause, function history.Function) []history.Clause {
	return slices.DeleteFunc(slices.Clone(conditions), func(c history.Clause) bool { return c.Function == function })
}

// applyLocked applies an effect at the next revision, deletes the dependents of what it removes, and
// wakes the watches.
func (c *Cluster) applyLocked(effect model.Effect, reason string) {
	reasons := []string{reason}
	if c.deleteDependentsLocked(effect) {
		reasons = append(reasons, byKeeper)
	}
	made := change{c.mu.tree.Revision + 1, c.partsLocked(effect), reasons}
	c.mu.tree.Make(effect, made.revision)
	c.mu.log = append(c.mu.log, made)
	close(c.mu.changed)
	c.mu.changed = make(chan struct{})
}

// change is the set of changes of one revision.
type change struct {
	revision uint64
	parts    []history.Change
	reasons  []string
}

// partsLocked converts an effect to the changes that watches report.
func (c *Cluster) partsLocked(effect model.Effect) []history.Change {
	var parts []history.Change
	for item, now := range effect {
		was, _ := c.mu.tree.Get(item)
		parts = append(parts, history.Change{Path: strings.ReplaceAll(item, "/", "."), Old: jsonOf(was), New: jsonOf(now)})
	}
	return parts
}

// jsonOf returns the JSON of a value, or nil if it is missing.
func jsonOf(v model.Value) json.RawMessage {
	if !v.Is {
		return nil
	}
	text, err := json.Marshal(v.JSON)
	if err != nil {
		panic("fake: cannot encode a value as JSON: " + err.Error())
	}
	return text
}

// oldestLocked returns the oldest item of a set, or "".
func (c *Cluster) oldestLocked(set string) (oldest string) {
	v, _ := c.mu.tree.Get(set)
	members, _ := v.JSON.(map[string]any)
	first := c.mu.tree.Revision
	for key := range members {
		if _, modified := c.mu.tree.Get(set + "/" + key); modified < first {
			oldest, first = set+"/"+key, modified
		}
	}
	return oldest
}

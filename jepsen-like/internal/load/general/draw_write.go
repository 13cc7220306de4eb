package general

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

const (
	// shortLease is the longest lease whose expiry an episode waits for.
	shortLease = 40 * time.Millisecond
	// longLease outlasts every episode, also under clock faults.
	longLease = 1000 * time.Hour
	// futureRevision is one that no run reaches.
	futureRevision = 1 << 40
)

func clause(kind string, path oracle.Path, v any) oracle.Clause {
	return oracle.Clause{Kind: kind, Path: path, Value: oracle.Value{V: v}}
}

func unconditional(operations ...oracle.Clause) Write {
	return Write{Then: operations}
}

// writes draws one write, or a burst. known is the newest revision that the episode
// has seen.
func (g *generator) writes(s oracle.State, known uint64) []Write {
	switch {
	case g.quotas && g.oneIn(8):
		return []Write{g.quota(s)}
	case g.lifetimes && g.oneIn(2):
		return []Write{g.lifetime(s)}
	case g.width > 0 && g.oneIn(3):
		return []Write{g.bulk(s)}
	case g.oneIn(5):
		return []Write{g.itemWrite(s, known)}
	case g.oneIn(6):
		return several(g, 2, 4, func() Write {
			w, mark := g.transaction(s, known), clause("set", g.root.Child(markKey), g.next())
			if w.Then = append(w.Then, mark); w.HasElse {
				w.Else = append(w.Else, mark)
			}
			return w
		})
	}
	return []Write{g.transaction(s, known)}
}

func (g *generator) transaction(s oracle.State, known uint64) Write {
	t := oracle.Transaction{Then: g.sequence(s, pick(g, 1, 1, 1, 2, 3, 4, 6))}
	if g.oneIn(3) {
		return Write{Transaction: t}
	}
	t.If = several(g, 1, pick(g, 1, 3), func() oracle.Clause { return g.condition(s, known, g.path(s)) })
	if t.HasElse = !g.oneIn(3); t.HasElse {
		t.Else = g.sequence(s, g.IntN(4))
	}
	if g.oneIn(20) {
		t.Then = nil
	}
	return Write{Transaction: t}
}

// sequence draws n operations, each for the state that the ones before leave. Most
// operations that would fail are drawn again. The key of a create is not known
// in advance, so a placeholder revision stands in it.
func (g *generator) sequence(s oracle.State, n int) (operations []oracle.Clause) {
	for len(operations) < n {
		operation := g.operation(s, pick(g, g.operations...))
		if len(operations) > 0 && g.oneIn(6) {
			operation.Path = operations[len(operations)-1].Path
		}
		outcome := s.Apply(oracle.Transaction{Then: []oracle.Clause{operation}}, futureRevision)
		if outcome.Code == "" || g.oneIn(2+n) {
			operations, s = append(operations, operation), outcome.State
		}
	}
	return operations
}

func isNumber(v any) bool {
	_, isInt := v.(int64)
	_, isFloat := v.(float64)
	return isInt || isFloat
}

func (g *generator) operation(s oracle.State, kind string) oracle.Clause {
	path := g.path(s)
	if len(path) == len(g.data()) && (g.width > 0 || !g.oneIn(3)) {
		path = path.Child(g.key())
	}
	switch kind {
	case "add", "min", "max":
		if !g.oneIn(4) {
			path = g.pathTo(s, func(item *oracle.Item) bool { return item.IsLeaf() && isNumber(item.Value()) })
		}
		operand := g.leaf()
		if !isNumber(operand) {
			operand = pick[any](g, int64(1), int64(-1), int64(2), int64(0), 0.5)
		}
		return clause(kind, path, operand)
	case "append", "union", "difference":
		if !g.oneIn(4) {
			path = g.pathTo(s, (*oracle.Item).IsArray)
		}
		if kind == "append" {
			return clause(kind, path, g.value(1))
		}
		return clause(kind, path, several(g, 0, 4, func() any {
			if keys := s.Get(path).Keys(); len(keys) > 0 && g.oneIn(2) {
				return s.Get(path.Child(pick(g, keys...))).Value()
			}
			return g.value(g.IntN(2))
		}))
	case "remove-at":
		if !g.oneIn(4) {
			path = g.pathTo(s, (*oracle.Item).IsArray)
		}
		return clause(kind, path, int64(g.IntN(len(s.Get(path).Keys())+1)))
	case "remove", "delete":
		return clause(kind, path, nil)
	}
	switch item := s.Get(path); {
	case item != nil && g.oneIn(12):
		return clause(kind, path, item.Value())
	case item != nil && g.oneIn(2):
		return clause(kind, path, g.variant(item.Value()))
	case len(path) == len(g.data())+1:
		return clause(kind, path, g.record())
	}
	return clause(kind, path, g.value(g.IntN(3)))
}

// condition draws a condition that just holds, or just fails.
func (g *generator) condition(s oracle.State, known uint64, path oracle.Path) oracle.Clause {
	c := oracle.Clause{Path: path}
	c.Kind = pick(g, "exists", "missing", "unmodified", "unmodified", "item-unmodified", "held", "equals", "equals", "matches", "matches")
	if s.Get(path) == nil && !g.oneIn(3) && c.Kind != "exists" && c.Kind != "missing" {
		c.Path = g.existing(s)
	}
	if c.Kind == "matches" {
		q := g.query(s)
		c.Path, c.Shape = q.Path, q.Shape
	}
	c.Revision = g.revision(s.Get(c.Path), known)
	if c.Kind != "equals" && c.Kind != "matches" {
		return c
	}
	if c.Value.V, _ = s.Eval(oracle.Query{Path: c.Path, Shape: c.Shape}); g.oneIn(3) {
		c.Value.V = g.variant(c.Value.V)
	}
	if !storable(c.Value.V) {
		c.Value.V = nil
	}
	return c
}

// storable reports whether a result is small, and valid as a value in a request.
func storable(v any) bool {
	text := oracle.Text(v)
	return len(text) < 20_000 && !strings.Contains(text, `"#":`)
}

// revision draws a revision at or next to one in the metadata of an item.
func (g *generator) revision(item *oracle.Item, known uint64) uint64 {
	if item == nil {
		return known
	}
	return pick(g, item.Newest, item.Newest, item.Newest-1, item.Modified, item.Modified, item.Modified-1,
		item.Created, item.Created, item.Created-1, known, pick(g, known, futureRevision))
}

// itemWrite draws a write of the kind that /v1/state offers.
func (g *generator) itemWrite(s oracle.State, known uint64) Write {
	operation := g.operation(s, pick(g, "put", "set", "set", "insert", "update", "replace", "remove"))
	w := unconditional(operation)
	if operation.Kind == "set" && g.oneIn(3) {
		w.Route = ViaRoot
		return w
	}
	if addressable(operation.Path) {
		w.Route = ViaItem
	}
	if g.oneIn(2) {
		kind := pick(g, "exists", "missing", "unmodified", "unmodified")
		w.If = append(w.If, oracle.Clause{Kind: kind, Path: operation.Path, Revision: g.revision(s.Get(operation.Path), known)})
	}
	if path := g.existing(s); g.oneIn(5) {
		w.If = append(w.If, oracle.Clause{Kind: "held", Path: path, Revision: g.revision(s.Get(path), known)})
	}
	if !g.lifetimes || operation.Kind == "remove" {
		return w
	}
	if g.oneIn(3) {
		w.Then = append(w.Then, oracle.Clause{Kind: "expire", Path: operation.Path, TTL: pick(g, shortLease, longLease)})
	}
	if keeper := g.existing(s); g.oneIn(2) && !slices.Equal(keeper, operation.Path) {
		w.Then = append(w.Then, oracle.Clause{Kind: "keep-while", Path: operation.Path, Keeper: keeper})
	}
	return w
}

// bulk draws a write that adds or removes many neighbouring children of the wide
// item, so that pages split and merge.
func (g *generator) bulk(s oracle.State) Write {
	n := 1 + g.IntN(min(g.width, 150))
	keys := s.Get(g.data()).Keys()
	if len(keys) == 0 || g.oneIn(2) {
		object, from := map[string]any{}, g.IntN(2*g.width)
		for i := range n {
			object[wideKey(from+i)] = g.record()
		}
		return unconditional(clause("set", g.data(), object))
	}
	from := pick(g, 0, g.IntN(len(keys)), max(0, len(keys)-n))
	if object, ok := s.Get(g.data()).Value().(map[string]any); ok && g.oneIn(3) {
		for _, key := range keys[from : from+g.IntN(len(keys)-from+1)] {
			delete(object, key)
		}
		return unconditional(clause("replace", g.data(), object))
	}
	keys = slices.Clone(keys[from:min(from+n, len(keys))])
	if g.oneIn(2) {
		slices.Reverse(keys)
	}
	return unconditional(mapped(keys, func(key string) oracle.Clause { return clause("remove", g.data().Child(key), nil) })...)
}

// quota draws a quota near the present usage, at one of two paths or for a pattern that matches the second.
func (g *generator) quota(s oracle.State) Write {
	target := pick(g, g.quotaTargets()...)
	path := target.Path
	if target.Pattern {
		path = g.data().Child("b")
	}
	usage := s.Get(path).Usage(path[len(path)-1])
	near := func(now, spread int) int { return g.IntN(2) * max(1, now-1+g.IntN(spread)) }
	return quotaWrite(target, oracle.Usage{Items: near(usage.Items, 5), Bytes: near(usage.Bytes, 30), Children: near(usage.Children, 3)})
}

// patternsFrom is the feature level that quota patterns need.
const patternsFrom = 10

func (g *generator) quotaTargets() []oracle.Clause {
	targets := []oracle.Clause{{Path: g.data()}, {Path: g.data().Child("a")}}
	if g.level >= patternsFrom {
		targets = append(targets, oracle.Clause{Path: g.data().Child("*"), Pattern: true})
	}
	return targets
}

func quotaWrite(target oracle.Clause, quota oracle.Usage) Write {
	target.Kind, target.Quota = "quota", quota
	w := unconditional(target)
	w.Route = ViaQuota
	return w
}

// lifetime draws a write that sets lifetimes, or that ends an item which has
// dependents. It grants at most one short lease.
func (g *generator) lifetime(s oracle.State) Write {
	path, dependent := g.existing(s), s.Dependencies()
	if len(dependent) > 0 && g.oneIn(2) {
		path = pick(g, dependent...)
	}
	if len(dependent) > 1 && g.oneIn(3) {
		if path = pick(g, dependent...); len(path) > len(g.data())+1 {
			path = path[:len(path)-g.IntN(2)]
		}
		return unconditional(g.ending(path)...)
	}
	var operations []oracle.Clause
	target := path
	if g.oneIn(2) {
		first := pick(g, clause("set", g.path(s), g.value(1)), clause("create", g.data(), g.record()))
		if operations, path, target = append(operations, first), first.Path, nil; first.Kind == "set" && g.oneIn(2) {
			target = path
		}
	}
	for range 1 + g.IntN(3) {
		c := oracle.Clause{Kind: pick(g, "keep-while", "keep-while", "keep-while", "on-leave", "on-leave", "expire", "persist"), Path: target}
		switch c.Kind {
		case "keep-while":
			if c.Keeper = pick(g, append(dependent, g.existing(s), g.existing(s), g.path(s))...); slices.Equal(c.Keeper, path) {
				c.Kind, c.Keeper = "persist", nil
			}
		case "on-leave":
			c.Leave = g.leave()
		case "expire":
			c.TTL = pick(g, time.Millisecond, shortLease, longLease)
		}
		operations = append(operations, c)
	}
	if g.oneIn(5) {
		operations = append(operations, g.ending(path)...)
	}
	return unconditional(operations...)
}

// ending draws operations that may end the life of the item at a path, or of its
// descendants.
func (g *generator) ending(path oracle.Path) []oracle.Clause {
	parent, key := path[:len(path)-1], path[len(path)-1]
	return pick(g,
		[]oracle.Clause{clause(pick(g, "remove", "delete"), path, nil)},
		[]oracle.Clause{clause("delete", path, nil), clause("insert", path, g.record())},
		[]oracle.Clause{clause(pick(g, "put", "set", "update", "replace"), path, g.value(1))},
		[]oracle.Clause{clause(pick(g, "set", "update"), parent, map[string]any{key: g.value(1)})},
		[]oracle.Clause{clause("delete", path, nil), clause("remove", g.root.Child("absent"), nil)},
	)
}

// leave draws on-leave operations. They commute with those of other items.
func (g *generator) leave() []oracle.Clause {
	own := g.root.Child(leftKey, fmt.Sprint("n", g.next()))
	removal := "remove"
	if g.level < protectionFrom {
		removal = "delete" // nothing shows at which level a lease expires, so the result must not depend on it
	}
	return several(g, 0, 3, func() oracle.Clause {
		return pick(g,
			clause("add", g.root.Child(leftKey, "count"), int64(1)), clause("append", own, g.leaf()),
			clause("append", own, g.leaf()), clause(pick(g, "insert", "put", "set", removal, removal), own, g.leaf()))
	})
}

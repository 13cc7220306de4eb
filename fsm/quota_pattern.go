package fsm

import (
	"iter"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// patternNode is a node in the trie of patterns. A nil node has no patterns.
type patternNode struct {
	// pattern ends at this node. It has no wildcards if none does.
	pattern protocol.PathQuota
	// keys has the keys of literal, in a deterministic order.
	keys     []string
	literal  map[string]*patternNode
	wildcard *patternNode
}

// add adds a pattern to the trie whose root is n, and returns the root.
func (n *patternNode) add(q protocol.PathQuota, depth int) *patternNode {
	if n == nil {
		n = &patternNode{literal: make(map[string]*patternNode)}
	}
	switch {
	case depth == len(q.Path):
		n.pattern = q
	case q.IsWildcard(depth):
		n.wildcard = n.wildcard.add(q, depth+1)
	default:
		key := q.Path[depth]
		if n.literal[key] == nil {
			n.keys = append(n.keys, key)
		}
		n.literal[key] = n.literal[key].add(q, depth+1)
	}
	return n
}

// find returns the most specific node at which a pattern matches path, or nil.
func (n *patternNode) find(path tree.Path, cost *meter) *patternNode {
	if n == nil || len(path) == 0 && n.pattern.Wildcards == 0 {
		return nil
	}
	if len(path) == 0 {
		return n
	}
	cost.charge(pathCost(path[:1]))
	found := n.literal[path[0]].find(path[1:], cost)
	if found == nil {
		found = n.wildcard.find(path[1:], cost)
	}
	return found
}

// governing returns the quota that applies to path, with its own path and wildcards.
func (r *rules) governing(path tree.Path, cost *meter) (quota protocol.PathQuota, ok bool) {
	cost.charge(pathCost(path))
	own := r.quotas.at(path)
	if len(own) > 0 {
		return own[0], true
	}
	node := r.patterns.find(path, cost)
	if node == nil {
		return protocol.PathQuota{}, false
	}
	return node.pattern, true
}

// governs reports whether no other quota overrides pattern at path, which it matches.
func (r *rules) governs(pattern protocol.PathQuota, path tree.Path, cost *meter) bool {
	quota, _ := r.governing(path, cost)
	return quota.Wildcards == pattern.Wildcards
}

// scope is the part of a tree that a write can enlarge: the items along path, and below it those that value names.
// An array names all items below its own, and a leaf none.
type scope struct {
	path  tree.Path
	value tree.Value
}

// subtreeScope returns the scope of the whole subtree at path.
func subtreeScope(path tree.Path) scope { return scope{path, tree.ArrayValue()} }

// child returns the scope within a child of the scope's root, and reports whether it includes that child.
func (s scope) child(key string) (within scope, included bool) {
	switch {
	case len(s.path) > 0:
		return scope{s.path[1:], s.value}, key == s.path[0]
	case s.value.Kind() == tree.Object:
		within.value, included = s.value.Get(key)
		return within, included
	}
	return s, s.value.Kind() == tree.Array
}

// matchWalk visits the existing items that match a pattern, whether or not another quota overrides it.
type matchWalk struct {
	// cost is charged for each step. The walk ends if it is enforced and exhausted.
	cost *meter
	// visit reports whether to continue. It must not retain path.
	visit func(pattern protocol.PathQuota, path tree.Path, item tree.Item) bool
}

// walk visits the matches of n within s at and below item, which is at path. It reports whether it has finished.
func (w *matchWalk) walk(n *patternNode, path tree.Path, item tree.Item, s scope) bool {
	if n.pattern.Wildcards != 0 && !w.visit(n.pattern, path, item) {
		return false
	}
	if len(s.path) > 0 {
		return w.step(n.literal[s.path[0]], path, item, s.path[0], s) && w.step(n.wildcard, path, item, s.path[0], s)
	}
	if s.value.Kind() < tree.Array {
		return true
	}
	for _, key := range n.keys {
		if !w.step(n.literal[key], path, item, key, s) {
			return false
		}
	}
	switch {
	case n.wildcard == nil:
	case s.value.Kind() == tree.Object:
		for key := range s.value.Members() {
			if !w.step(n.wildcard, path, item, key, s) {
				return false
			}
		}
	default:
		for key, child := range item.Children() {
			if !w.pay(key) || !w.walk(n.wildcard, append(path, key), child, s) {
				return false
			}
		}
	}
	return true
}

// step continues the walk with the node n, which may be nil, at one child of parent.
func (w *matchWalk) step(n *patternNode, path tree.Path, parent tree.Item, key string, s scope) bool {
	if n == nil {
		return true
	}
	child, exists := parent.Child(key)
	within, included := s.child(key)
	return w.pay(key) && (!exists || !included || w.walk(n, append(path, key), child, within))
}

func (w *matchWalk) pay(key string) bool { return w.cost.spend(pathCost(tree.Path{key})) == nil }

// start walks the trie of patterns, which may be nil, from the root of a tree.
func (w *matchWalk) start(patterns *patternNode, root tree.Item, s scope) bool {
	return patterns == nil || w.walk(patterns, make(tree.Path, 0, 8), root, s)
}

// parsedRules returns the rules of s. It parses them only if no command has done so yet.
func (s State) parsedRules() *rules {
	s.rules.update(s.Settings)
	return &s.rules
}

// QuotaAt returns the limits that apply to the item at path, which need not exist: those of its own quota,
// or else those of the most specific pattern. They are zero if there is neither.
func (s State) QuotaAt(path tree.Path) Quota {
	quota, _ := s.parsedRules().governing(path, new(meter))
	return quota.Quota
}

// QuotaMatches iterates over the existing items to which a pattern from [State.Quotas] applies, in path order.
// It omits those at which another quota overrides it. Each path is valid only until the next one.
func (s State) QuotaMatches(pattern protocol.PathQuota) iter.Seq2[tree.Path, Usage] {
	return func(yield func(tree.Path, Usage) bool) {
		rules, free := s.parsedRules(), new(meter)
		w := matchWalk{free, func(_ protocol.PathQuota, path tree.Path, item tree.Item) bool {
			return !rules.governs(pattern, path, free) || yield(path, UsageOf(item))
		}}
		w.start((*patternNode)(nil).add(pattern, 0), s.Tree.Root(), subtreeScope(nil))
	}
}

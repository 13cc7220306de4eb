package general

import "example.com/gstate/jepsen-like/oracle"

// Inspector compares the parts of the Go API that HTTP does not reach with the model.
// Only a run whose nodes are in the harness's process can have one. It belongs to one
// episode, and may keep views and indexes on the nodes until Close.
type Inspector interface {
	// Inspect returns the first difference from the model, or nil. It skips a node that
	// is down or behind.
	Inspect(Inspection) error
	Close()
}

// Inspection is what a node must show once it has reached Revision.
type Inspection struct {
	Node     string
	Revision uint64
	State    oracle.State
	// Root is the episode's subtree, and Data the child of it that the writes change.
	Root, Data oracle.Path
	// Queries are drawn for each inspection. Some suit an index of the children of Data by "a" or
	// by the children themselves.
	Queries []oracle.Query
}

// inspect lets the episode's inspector look at a node, and records what it finds.
func (e *episode) inspect(inspector Inspector, node string) {
	g, s := e.draw, e.model.state
	queries := several(g, 3, 3, func() oracle.Query {
		selection := g.selection(s, g.data(), oracle.Keys)
		return oracle.Query{Path: g.data(), Shape: &oracle.Shape{Form: oracle.Keys, Select: selection}}
	})
	err := inspector.Inspect(Inspection{
		Node: node, Revision: e.model.known, State: s, Root: g.root, Data: g.data(), Queries: append(queries, g.query(s)),
	})
	if err != nil {
		e.broken = true
		e.record(node, Step{Episode: e.name, Mismatch: err.Error()})
	}
}

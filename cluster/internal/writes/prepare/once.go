package prepare

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Group is a result of cluster.Once: the insert of a marker, and operations that are dropped with it if the marker exists.
type Group struct {
	// Guarded is the number of operations after the insert.
	Guarded int
	// known reports that an attempt has shown whether the marker exists.
	known, exists bool
}

// Mispredicted reports whether a response to the caller's command rejects the prediction for a marker.
// If so, the next preparation uses what the response shows.
func (w *Write) Mispredicted(answer protocol.Answer) bool {
	at := Position{answer.Else, failedIndex(answer, &w.Command)}
	group, found := w.Groups[at]
	if !found || answer.Code != protocol.CodeExists && answer.Code != protocol.CodeNotFound {
		return false
	}
	group.known, group.exists = true, answer.Code == protocol.CodeExists
	w.Groups[at] = group
	return true
}

// placeholder replaces each operation of a duplicate. It changes nothing, and fails if the marker is missing.
func placeholder(marker tree.Path) protocol.Operation {
	return protocol.Operation{Kind: protocol.OpUpdate, Path: marker, Value: tree.BoolValue(true)}
}

// predictor follows the operations of one branch, and predicts which groups are duplicates.
type predictor struct {
	groups map[Position]Group
	tree   *tree.Tree
	// written says whether the markers exist that earlier operations have changed.
	written map[string]bool
	// marker belongs to the last duplicate, which ends before the index end.
	marker tree.Path
	end    int
}

// next reports whether o is part of a duplicate, and returns that group's marker.
func (p *predictor) next(at Position, o *protocol.Operation) (marker tree.Path, dropped bool) {
	if len(p.groups) == 0 || at.Index < p.end {
		return p.marker, at.Index < p.end
	}
	if p.written == nil {
		p.written = map[string]bool{}
	}
	if o.Kind == protocol.OpRemove || o.Kind == protocol.OpDelete {
		p.written[o.Path.String()] = false
	}
	group, found := p.groups[at]
	if !found {
		return nil, false
	}
	name, exists, known := o.Path.String(), group.exists, group.known
	if !known {
		exists, known = p.written[name]
	}
	if !known {
		_, exists = p.tree.Get(o.Path)
	}
	if p.written[name] = true; exists {
		p.marker, p.end = o.Path, at.Index+1+group.Guarded
	}
	return p.marker, exists
}

package eventframe

import (
	"io"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/tree"
)

// childChanges is the field "children" of an event: the children that differ between two results. They are
// computed while the field is written, so a frame holds the values of only one child at a time.
type childChanges struct {
	previous, current *tree.Result
	// parent is the path of the query.
	parent tree.Path
	// byKey makes a child's path from parent and its key in the result, instead of the path of its item.
	byKey bool
	// revision is that of the event. If-Match means "unchanged since", so it is right for every child. The
	// revisions in a result's items are not: they can be those of an older or a rebuilt tree with equal content.
	revision uint64
}

// childChangesOf returns the children to send for an event of a query at parent. A reset has all children,
// so that a client need not know whether the node still had its previous result.
func childChangesOf(e cluster.Event, parent tree.Path) childChanges {
	c := childChanges{parent: parent, revision: e.Revision}
	c.current, c.previous = e.Results()
	if e.Reset {
		c.previous = nil
	}
	return c
}

// stored reports whether the children are whole stored items, which can be written without building values.
func (c childChanges) stored() bool {
	whole := func(r *tree.Result) bool { return r != nil && r.Item() != tree.Item{} }
	return whole(c.current) || whole(c.previous)
}

// write writes the field, as a list of api.ChildChange.
func (c childChanges) write(j *jsonwrite.Writer) {
	j.Text(`,"children":[`)
	separator, stored := "", c.stored()
	for child := range tree.DiffChildren(c.previous, c.current) {
		j.Text(separator)
		if stored {
			_, item := child.Items()
			c.writeChild(j, child.Key, c.parent.Child(child.Key), item, item != tree.Item{})
		} else {
			delta := child.Delta()
			if c.byKey {
				delta.Path = c.parent.Child(child.Key)
			}
			c.writeChild(j, child.Key, delta.Path, delta.New, delta.Is)
		}
		separator = ","
		if j.Err() != nil {
			return
		}
	}
	j.Text("]")
}

func (c childChanges) writeChild(j *jsonwrite.Writer, key string, path tree.Path, value io.WriterTo, exists bool) {
	j.Text(`{"key":`).Quoted(key).Text(`,"path":`).Quoted(itemParameter(path))
	if exists {
		j.Text(`,"revision":`).Number(c.revision).Text(`,"value":`).Value(value).Text("}")
	} else {
		j.Text(`,"deleted":true}`)
	}
}

// itemParameter returns the text of path that /v1/item accepts, in which a first key with a slash is quoted.
func itemParameter(path tree.Path) string {
	text := path.String()
	if len(path) == 0 || text[0] == '"' || !strings.Contains(path[0], "/") {
		return text
	}
	return `"` + path[0] + `"` + text[len(path[0]):] // a key that was not quoted needs no escapes
}

// memory estimates the most that write holds, in bytes.
func (c childChanges) memory() (bytes int64) {
	if c.stored() {
		return 0
	}
	// If a result is not incremental, and so has its value already, DiffChildren lists all children of both.
	var unbuilt int64
	for _, r := range []*tree.Result{c.previous, c.current} {
		if r == nil {
			continue
		}
		_, value := tree.Internals.MemoryOfResult(r)
		unbuilt += value
		if value == 0 && r.Exists() {
			built, _ := r.Value()
			bytes += changeMemory
			if kind := built.Kind(); kind == tree.Object || kind == tree.Array {
				bytes += 2 * changeMemory * int64(built.Len())
			}
		}
	}
	if bytes > 0 {
		return bytes + listingGrowth*unbuilt
	}
	// Otherwise it may list those that differ, to sort them.
	largest := 0
	for child := range tree.DiffChildren(c.previous, c.current) {
		was, is := child.Items()
		bytes, largest = bytes+changeMemory, max(largest, was.Count()+is.Count())
	}
	return bytes + BuiltMemory*int64(largest)
}

// listingGrowth is the memory of a result's value and a list of its children, as a multiple of that of the value.
const listingGrowth = 6

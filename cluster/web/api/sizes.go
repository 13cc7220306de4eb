package api

// Sizes is the response to GET /v1/sizes: the memory of an item and of its largest children.
// The request's depth defaults to 1, and its limit to 100 children for each item. The response lists at most
// 1,000 items, breadth-first. The request visits each child of the items that it expands, but not their descendants.
type Sizes struct {
	// Revision is the revision of the tree that was measured.
	Revision uint64 `json:"revision"`
	Subtree
}

// Subtree is the size of an item with its descendants.
type Subtree struct {
	// Path is the item's dotted path, and Key is its last key.
	Path string `json:"path"`
	Key  string `json:"key"`
	// Memory is the estimated memory in bytes, and Items is the number of descendants.
	Memory int64 `json:"memory"`
	Items  int64 `json:"items"`
	// Children has the largest children, largest first. Omitted counts the others. Both are
	// empty at the greatest depth requested.
	Children []Subtree `json:"children,omitempty"`
	Omitted  int       `json:"omitted,omitempty"`
}

// MemoryWarning is the part of a [Status] that says what fills the memory.
type MemoryWarning struct {
	// Largest has up to 3 subtrees, largest first, without their children.
	Largest []Subtree `json:"largest"`
}

package tree

// StoredMemory is like [Item.Memory], but a leaf of a packed array or object counts only what it takes
// there. The results for an item's children therefore add up to less than the result for the item.
func (i Item) StoredMemory() int64 {
	if i.packed != nil {
		return i.Memory() - (itemMemory - packedLeafMemory)
	}
	return i.Memory()
}

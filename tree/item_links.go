package tree

// HasLinks reports whether the item or one of its descendants is a link. Like [Item.Bytes], it takes constant time.
func (i Item) HasLinks() bool { return i.totals().links > 0 }

package tree

// Size measures a value as it would be stored in a tree.
type Size struct {
	// Items counts the value and its descendants, and Parents those among them that
	// are arrays or objects.
	Items, Parents int
	// Bytes is what [Item.Bytes] would report, without the item's own key.
	Bytes int
	// LinkBytes is the total length of the keys in link targets, which Bytes omits.
	LinkBytes int
}

// Size measures v. It takes time linear in the number of items and does not
// allocate.
func (v Value) Size() Size {
	var s Size
	s.add(v)
	return s
}

func (s *Size) add(v Value) {
	s.Items++
	switch v.Kind() {
	case Array:
		s.Parents++
		for first := 1; first < v.Len(); first *= 10 {
			s.Bytes += v.Len() - first // one digit for each index from first on
		}
		s.Bytes += min(v.Len(), 1)
		for _, element := range v.elements() {
			s.add(element)
		}
	case Object:
		s.Parents++
		for _, m := range v.members() {
			s.Bytes += len(m.key)
			s.add(m.value)
		}
	default:
		s.Bytes += v.leafBytes()
		for _, key := range v.target() {
			s.LinkBytes += len(key)
		}
	}
}

// SkipValue passes over the value that Internals.AppendValue wrote at the start of src,
// without allocating, and returns the remaining bytes. It counts the items of the
// value, with each key of a link as one more, and those that are arrays or objects.
//
// SkipValue does not validate. For input that Internals.ConsumeValue rejects, the counts
// cover at least what ConsumeValue builds before it fails, and rest may be nil.
func (internals) SkipValue(src []byte) (items, parents int, rest []byte) {
	s := skipper{src: src, items: 1}
	if s.skip(0); s.err != nil {
		return s.items, s.parents, nil
	}
	return s.items, s.parents, s.rest()
}

// skipper counts the items of an encoded value.
type skipper struct {
	scanner
	items, parents int
}

func (s *skipper) skip(depth int) {
	if depth > MaxDepth {
		s.fail(errTooDeep)
	}
	switch tag := s.byte(); tag {
	case tagInt:
		s.uvarint()
	case tagFloat:
		s.take(8)
	case tagString, tagBytes:
		s.bytes(MaxValueBytes, "leaf")
	case tagLink, tagArray, tagObject:
		n := int(min(s.uvarint(), uint64(len(s.rest()))))
		if s.items += n; tag != tagLink {
			s.parents++
		}
		for ; n > 0 && s.err == nil; n-- {
			if tag != tagArray {
				s.bytes(MaxKeyBytes, "key")
			}
			if tag != tagLink {
				s.skip(depth + 1)
			}
		}
	}
}

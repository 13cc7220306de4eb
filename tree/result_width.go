package tree

// An incremental result has no work limit, because it grows with the tree. Its cost
// for each item grows with the query, and is bounded here.
const (
	// freeWidth is the number of steps per item that is allowed for any number of items.
	freeWidth = 256
	// maxWideSteps limits the steps of a wider query over all its items.
	maxWideSteps = 1 << 24
	// sortSteps is the width of a sort field, which is stored for every child and
	// compared many times.
	sortSteps = 8
)

// setWidth sets the width of s, whose inner shapes are measured already.
func setWidth(s *shape) *shape {
	s.width = s.selection.width()
	if s.each != nil {
		s.width += s.each.width
	}
	for _, f := range s.fields {
		if s.width += keySteps(f.key); f.shape != nil {
			s.width += f.shape.width
		}
	}
	return s
}

// width returns the steps that the selection takes for one child.
func (s *selection) width() int {
	if s == nil {
		return 0
	}
	width := s.where.width() + len(s.after)
	for _, o := range s.sortBy {
		width += sortSteps + pathSteps(o.by.path)
	}
	return width
}

func (c condition) width() (width int) {
	for _, t := range c {
		width += max(pathSteps(t.operand.path), 1)
		for _, test := range t.tests[min(len(t.tests), 1):] {
			width += test.steps
		}
		for _, inner := range t.of {
			width += inner.width()
		}
	}
	return width
}

// tooWide reports whether an incremental result of s for r would cost too much.
func (s *shape) tooWide(r *record) bool { return s.wideSteps(r) > maxWideSteps }

// wideSteps returns an upper bound on the steps that the maps in s which are wider than
// freeWidth take for r.
func (s *shape) wideSteps(r *record) (steps int64) {
	switch {
	case s == nil || s.width <= freeWidth || r == nil || r.isLeaf():
		return 0
	case s.form == formFields:
		for _, f := range s.fields {
			steps += f.shape.wideSteps(r.contents.get(f.key))
		}
		return steps
	case s.selection != nil && s.selection.match != nil || s.each.hasMap():
		return int64(s.width) * int64(r.size())
	}
	return int64(s.width) * int64(r.contents.len())
}

// hasMap reports whether s does work for each child of an item, at any level.
func (s *shape) hasMap() bool {
	if s == nil {
		return false
	}
	for _, f := range s.fields {
		if f.shape.hasMap() {
			return true
		}
	}
	return s.form == formEach || s.selection != nil
}

package tree

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"reflect"
	"strings"
)

// Search describes one page of children for [Find]. The zero Search selects all children in key order.
type Search struct {
	// Where is the filter.
	Where Condition
	// OrderBy is the sort field, in the syntax of [Field]. Both "" and "$key" mean the order of [CompareKeys].
	OrderBy string
	// Descending reverses the order. Children with equal sort fields stay in ascending key order.
	Descending bool
	// Limit is the greatest number of children in the page, or 0 for no limit.
	Limit int
	// After is the cursor of the previous page, or "" for the first page.
	After string
}

// Find returns a page of the children of the item at p, which [ValueOf] has made of values of type T, and the
// cursor of the next page, or "" if no further child matches. It evaluates search as a query would, except:
//
//   - Fields and values are checked against T. Nothing is checked inside an interface or a [Value].
//   - A field of a struct is read from the key that [Value.Decode] reads, which can be in another case.
//   - A field that is missing or null has its zero value. Empty slices and maps equal nil ones.
//     [Operand.Exists] is true for a field that is stored and not null.
//   - A nil pointer equals only nil, sorts before all values, and is neither below nor above any.
//   - Numbers, durations and bytes that are stored as strings are ordered by their Go values.
//   - A string type, or a non-numeric type with a marshal method, is ordered by its method Compare, Cmp, Less or
//     LessThan, which also decides whether two quoted numbers are equal. If a type with a marshal method has none,
//     an order or an inequality on it fails with [ErrInvalid], as does a search in which the method panics.
//     An array of bytes, such as a UUID, needs none, and is then ordered by its bytes.
//
// If a struct has a MarshalJSON or MarshalJSONTo method, Find calls it on sample values to learn which fields it stores unchanged.
// The rules above apply to those. Fields that the method converts or adds are compared in their stored form, and equal
// false, 0 or "" where the method omits them. Such an omitted field sorts first and fails inequalities. A field for
// which Find cannot make a sample that the method accepts counts as converted. Nothing is checked inside a map or
// slice type that has the method. If the method stores a time or a number as a text that sorts differently, such as
// "Thu, 01 Jan 2026" or "10" before "9", an order or an inequality on that text fails with [ErrInvalid].
//
// In a struct with that method, a name that no sample and no child has is an error if it names a declared field that is
// stored under another name, or if it is tested for equality with a zero value. Any other such name counts as null,
// even if it is misspelled, because the method may add that field to later children. [Operand.Missing] finds the
// children without such a field.
//
// The indexes may belong to another version of t, which costs time in proportion to the differences. The error
// wraps [ErrInvalid], or [ErrTooLarge] for an oversized field or value.
func Find[T any](t *Tree, p Path, search Search, indexes ...Index) (page []Item, next string, err error) {
	return search.run(&evaluation{root: t.root}, planOf(reflect.TypeFor[T]()), Group{at: p}, indexes)
}

func (search Search) run(e *evaluation, of *typePlan, g Group, indexes []Index) (page []Item, next string, err error) {
	s, err := search.selection(of, g)
	if err != nil {
		return nil, "", err
	}
	r, operands := e.root.descend(g.at), s.operands()
	if err := s.checkStored(e, r, operands); err != nil {
		return nil, "", err
	}
	if r == nil || r.isLeaf() {
		return nil, "", nil
	}
	e.indexes = append(e.indexes, s.usable(g.at, r, indexes)...)
	for child := range s.of(e, r) {
		if len(page) == s.limit-1 {
			next = s.cursorAfter(e, g.at, page[len(page)-1].rec)
			break
		}
		page = append(page, Item{rec: child})
	}
	if err := orderError(operands); err != nil {
		return nil, "", err
	}
	return page, next, nil
}

// operands returns what s tests and sorts by.
func (s *selection) operands() []operand {
	operands := s.where.appendOperands(nil)
	for _, o := range s.order {
		operands = append(operands, o.by)
	}
	return operands
}

// checkStored fails if the candidates of s below r, which may be nil, show that an operand is mistaken.
func (s *selection) checkStored(e *evaluation, r *record, operands []operand) error {
	for _, o := range operands {
		if err := o.checkStored(e, s, r); err != nil {
			return err
		}
	}
	return nil
}

// orderError returns the error of a comparison method that has panicked, if there is one.
func orderError(operands []operand) error {
	for _, o := range operands {
		if own := o.ownOrder(); own != nil && own.err != nil {
			return own.err
		}
	}
	return nil
}

// appendOperands appends the operands of all tests in c.
func (c condition) appendOperands(operands []operand) []operand {
	for _, t := range c {
		if t.tests != nil {
			operands = append(operands, t.operand)
		}
		for _, inner := range t.of {
			operands = inner.appendOperands(operands)
		}
	}
	return operands
}

// selection translates search. The result selects one child more than the page has, to detect the end.
func (search Search) selection(of *typePlan, g Group) (s *selection, err error) {
	s = &selection{match: g.match, limit: noLimit}
	if search.Limit < 0 {
		return nil, fmt.Errorf("the limit %d is negative; use 0 for no limit: %w", search.Limit, ErrInvalid)
	} else if search.Limit > 0 && search.Limit < math.MaxInt32 {
		s.limit = search.Limit + 1
	}
	if s.where, err = search.Where.typed(of); err != nil {
		return nil, err
	}
	g.withWholeKeys(s.where)
	if search.OrderBy == "" || search.OrderBy == keyForm {
		s.backwards = search.Descending
	} else {
		f, err := fieldOf(of, search.OrderBy)
		if err != nil {
			// A leading minus reverses the order in the query language.
			if name, minus := strings.CutPrefix(search.OrderBy, "-"); minus && name != "" {
				if _, unknown := fieldOf(of, name); unknown == nil {
					err = fmt.Errorf("cannot order by %q; use %q with Descending: %w", search.OrderBy, name, ErrInvalid)
				}
			}
			return nil, err
		}
		by, err := f.ordered()
		if err != nil {
			return nil, err
		}
		s.setOrder([]ordering{{by: by, descending: search.Descending}})
	}
	if search.After != "" && !s.openCursor(g.at, search.After) {
		return nil, fmt.Errorf("the cursor is damaged, or belongs to another path or order; start again without one: %w", ErrInvalid)
	}
	return s, nil
}

// cursorVersion is the first byte of a cursor.
const cursorVersion = 1

// cursorAfter returns the cursor of the page that follows a selected child of the item at p.
func (s *selection) cursorAfter(e *evaluation, p Path, child *record) string {
	position := append(s.candidate(e, nil, child).by, StringValue(child.key))
	return s.sealCursor(p, []byte(arrayOf(position).String()))
}

// sealCursor returns the cursor for a position, which is an after clause in JSON. The checksum also covers the
// path, the pattern and the order. It omits the filter, which may contain the current time.
func (s *selection) sealCursor(p Path, position []byte) string {
	sum := crc32.ChecksumIEEE(fmt.Appendf(nil, "%s\n%s\n%t\n%s", p, orderValue(s.order), s.backwards, position))
	if s.match != nil {
		sum = crc32.Update(sum, crc32.IEEETable, []byte(s.match.String()))
	}
	return base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32([]byte{cursorVersion}, sum), position...))
}

// openCursor sets the cursor of s from the result of sealCursor, and reports whether that is valid.
func (s *selection) openCursor(p Path, cursor string) bool {
	const header = 1 + crc32.Size
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(data) < header || s.sealCursor(p, data[header:]) != cursor {
		return false
	}
	position, err := ParseJSON(data[header:])
	values, n := position.elements(), len(s.order)
	if err != nil || len(values) != n+1 || values[n].Kind() != String {
		return false
	}
	last := candidate{record: &record{key: values[n].Str()}, by: values[:n], has: []bool{true}[:n]}
	if s.match != nil {
		last.path, err = ParsePath(last.record.key)
	}
	s.resume(last)
	return err == nil
}

// typed translates c for children of the given type. Conjuncts with the same operand stay separate,
// because their views of it may differ.
func (c Condition) typed(of *typePlan) (all condition, err error) {
	inner := make([]condition, len(c.of))
	for i := range c.of {
		if inner[i], err = c.of[i].typed(of); err != nil {
			return nil, err
		}
		all = append(all, inner[i]...)
	}
	switch c.operator {
	case "", wordAnd:
		return all, nil
	case wordNot:
		return not(all), nil
	case wordOr:
		return anyOf(inner...), nil
	}
	f, err := fieldOf(of, c.field)
	if err != nil {
		return nil, err
	}
	if f.marshaled != nil {
		return f.marshaledCondition(c.operator, c.values)
	}
	return f.condition(c.operator, c.values)
}

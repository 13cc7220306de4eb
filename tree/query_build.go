package tree

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// Select returns a query that applies shape at the path of q. For example,
//
//	tree.Subtree(tree.Path{"users"}).Select(
//		tree.Each(tree.Fields("name", "team")).
//			Where(tree.Field("age").AtLeast(18)).
//			OrderBy("team").
//			Limit(10))
//
// builds the query users[age >= 18 order team limit 10] {name, team}. Shapes can
// express every form of [ParseQuery]. The builder functions never fail: Select
// reports a mistake in any part of the shape, with the errors of ParseQuery.
//
// If q already has a shape, Select narrows it. The filters, patterns and pages of q stay, and so do
// its omissions, at every level:
//
//   - [Whole] stands for all that q returns there.
//   - [Each], [Keys] and [Count] apply to the children that q selects. Their conditions are
//     added to those of q, the lower limit applies, and their order replaces that of q.
//     The result is an object only with [MapShape.Keyed].
//   - [Fields] chooses among the fields that q returns.
//
// The error matches [ErrInvalid] if shape asks for something that q omits, has another pattern,
// or adds anything but a limit to a limit, offset or cursor of q. To replace the shape of q,
// use Subtree(q.Path()).Select(shape).
func (q Query) Select(shape Shape) (Query, error) {
	if err := q.at.Validate(); err != nil {
		return Query{}, fmt.Errorf("query: %w", err)
	}
	form, err := formOf(shape)
	if err != nil {
		return Query{}, err
	}
	selected, err := NewQuery(form)
	if err != nil {
		return Query{}, err
	}
	q.shape, err = q.shape.narrowed(selected.shape)
	if err != nil {
		return Query{}, err
	}
	return q.checked()
}

// Shape describes what a query returns for one item. Create one with [Fields],
// [Whole], [Each], [Keys] or [Count]. Shapes are immutable. A nil Shape is
// equivalent to Fields().
type Shape interface {
	// form returns the shape as an argument for NewQuery.
	form() (any, error)
}

func formOf(s Shape) (any, error) {
	if s == nil {
		return FieldShape{}.form()
	}
	return s.form()
}

// FieldShape is a [Shape] that returns an object of named children, each with its
// own shape. Create one with [Fields].
type FieldShape struct{ fields map[string]Shape }

// Fields returns a shape that selects the children with the given keys. A child
// that is a leaf is returned as it is; any other child is reduced to its own leaf
// children. With no keys, Fields selects all children that are leaves.
func Fields(keys ...string) FieldShape {
	var s FieldShape
	for _, key := range keys {
		s = s.With(key, nil)
	}
	return s
}

// With returns a copy of s that also selects the child with the given key, in the
// given shape. The key "#" refers to the root of the tree.
func (s FieldShape) With(key string, shape Shape) FieldShape {
	fields := maps.Clone(s.fields)
	if fields == nil {
		fields = make(map[string]Shape, 1)
	}
	fields[key] = shape
	return FieldShape{fields}
}

func (s FieldShape) form() (any, error) {
	form := make(map[string]any, len(s.fields))
	for _, key := range slices.SortedFunc(maps.Keys(s.fields), CompareKeys) {
		var err error
		if key == mapKey { // would turn the shape into a map
			err = checkKey(key)
		} else {
			form[key], err = formOf(s.fields[key])
		}
		if err != nil {
			return nil, errNested("query", key, err)
		}
	}
	return form, nil
}

// Whole returns the shape that selects an item's entire value, as [Subtree] does.
// It does not follow links.
func Whole() Shape { return wholeShape{} }

type wholeShape struct{}

func (wholeShape) form() (any, error) { return valueForm, nil }

// MapShape is a [Shape] that maps over an item's children, optionally filtered,
// sorted and paginated. Create one with [Each], [Keys] or [Count]. Its methods
// return modified copies.
type MapShape struct {
	word    string // keyForm, countForm or empty
	each    Shape  // used if word is empty
	where   []any
	order   []any
	clauses map[string]any
}

// Each returns a shape that applies shape to every child and returns the results as
// an array.
func Each(shape Shape) MapShape { return MapShape{each: shape} }

// Keys returns a shape that lists the keys of an item's children as an array of
// strings.
func Keys() MapShape { return MapShape{word: keyForm} }

// Count returns a shape that counts an item's children.
func Count() MapShape { return MapShape{word: countForm} }

// Where keeps only the children that satisfy all the conditions. Repeated calls add
// conditions.
func (m MapShape) Where(conditions ...Condition) MapShape {
	m.where = slices.Concat(m.where, formsOf(conditions))
	return m
}

// OrderBy sorts the children in ascending order by the given fields, which have the
// syntax of [Field]. Repeated calls add less significant sort fields. Ties are
// broken by key.
func (m MapShape) OrderBy(paths ...string) MapShape {
	for _, path := range paths {
		m.order = append(slices.Clip(m.order), path)
	}
	return m
}

// OrderByDescending is like [MapShape.OrderBy], but sorts in descending order. Ties
// are still broken by ascending key.
func (m MapShape) OrderByDescending(paths ...string) MapShape {
	for _, path := range paths {
		m.order = append(slices.Clip(m.order), map[string]any{orderDescending: path})
	}
	return m
}

// After sets a pagination cursor: only children that sort after it are selected.
// Pass the last seen child's value for each sort field, or []any{} if it lacks the
// field, followed by its key.
func (m MapShape) After(values ...any) MapShape { return m.with(selectAfter, values) }

// Offset skips the first n selected children. The range of n is 0 to 2^31-1.
func (m MapShape) Offset(n int) MapShape { return m.with(selectOffset, n) }

// Limit selects at most n children. The range of n is 0 to 2^31-1, and 0 selects
// none.
func (m MapShape) Limit(n int) MapShape { return m.with(selectLimit, n) }

// Keyed returns the results as an object by child key instead of as an array. It is
// valid only with [Each].
func (m MapShape) Keyed() MapShape { return m.with(selectKeyed, true) }

// Match selects from the descendants whose relative paths match pattern, instead of
// from the direct children. In a pattern such as "*.tags.**", * matches one key and
// ** matches zero or more keys.
func (m MapShape) Match(pattern string) MapShape { return m.with(selectMatch, pattern) }

func (m MapShape) with(clause string, given any) MapShape {
	clauses := maps.Clone(m.clauses)
	if clauses == nil {
		clauses = make(map[string]any, 1)
	}
	clauses[clause] = given
	m.clauses = clauses
	return m
}

func (m MapShape) form() (any, error) {
	if len(m.where) > 0 {
		m = m.with(selectWhere, map[string]any{wordAnd: m.where})
	}
	if len(m.order) > 0 {
		m = m.with(selectOrder, m.order)
	}
	if m.word != "" {
		return m.with(mapKey, m.word).clauses, nil
	}
	each, err := formOf(m.each)
	if err != nil {
		return nil, errNested("query", mapKey, err)
	}
	return m.with(mapKey, each).clauses, nil
}

// Condition is a filter for [MapShape.Where] or a [Search]. Create one with the methods of
// [Operand], and combine conditions with [And], [Or] and [Not]. The zero Condition
// is always true.
type Condition struct {
	// operator is a logical operator, with the arguments of, or a test of field against values. The values
	// keep their Go types, which Find checks.
	operator string
	of       []Condition
	field    string
	values   []any
}

// form returns the condition as an argument for NewQuery.
func (c Condition) form() map[string]any {
	test := func(operator string, v any) map[string]any {
		if c.field == wordAnd || c.field == wordOr || c.field == wordNot {
			return map[string]any{c.field: nil} // not a valid operand; Select reports the error
		}
		return map[string]any{c.field: map[string]any{operator: v}}
	}
	switch c.operator {
	case "":
		return nil
	case wordAnd, wordOr:
		if c.operator == wordAnd && len(c.of) == 0 {
			return nil // like the zero Condition, because the stored form of a query has no empty "$and"
		}
		return map[string]any{c.operator: formsOf(c.of)}
	case wordNot:
		return map[string]any{wordNot: c.of[0].form()}
	case "in":
		forms := storedForms(alternatives(c.values)...)
		list, err := queryRules.valueOf(forms, 0)
		if err != nil {
			return test("in", forms) // Select reports the error with its position
		}
		return test("in", arrayOf(distinctValues(slices.Clone(list.elements()))))
	}
	switch forms := storedForms(c.values...); {
	case len(forms) > 1 && c.operator == "=":
		return test("in", forms)
	case len(forms) > 1 && c.operator == "!=":
		return map[string]any{wordNot: test("in", forms)}
	}
	return test(c.operator, c.values[0])
}

// alternatives returns the values that the arguments of [Operand.In] stand for.
func alternatives(arguments []any) []any {
	if len(arguments) != 1 || arguments[0] == nil {
		return arguments
	}
	list := reflect.ValueOf(arguments[0])
	switch p := planOf(list.Type()); {
	case p.kind == reflect.Slice && list.IsNil():
		return nil
	case !p.isList() || p.marshal != byKind || p.unmarshal == asPath || p.elem.typ == reflect.TypeFor[byte]():
		return arguments
	}
	elements := make([]any, list.Len())
	for i := range elements {
		elements[i] = list.Index(i).Interface()
	}
	return elements
}

// distinctValues sorts values and removes duplicates, in place, so that equal sets make equal queries.
// The parser must not do that: the log has queries with any order, and accepts only their canonical form.
func distinctValues(values []Value) []Value {
	slices.SortFunc(values, func(a, b Value) int { return cmp.Or(compareLiterally(a, b), compareExactly(a, b)) })
	return slices.CompactFunc(values, Value.Equal)
}

// And returns a condition that is true if all the conditions are true. With no
// conditions it is always true, like the zero Condition.
func And(conditions ...Condition) Condition {
	return Condition{operator: wordAnd, of: slices.Clone(conditions)}
}

// Or returns a condition that is true if any of the conditions is true. With no
// conditions it selects nothing in a [Search], and is an error in a query.
func Or(conditions ...Condition) Condition {
	return Condition{operator: wordOr, of: slices.Clone(conditions)}
}

// Not returns the negation of c.
func Not(c Condition) Condition { return Condition{operator: wordNot, of: []Condition{c}} }

func formsOf(conditions []Condition) []any {
	forms := make([]any, 0, len(conditions))
	for _, c := range conditions {
		forms = append(forms, c.form())
	}
	return forms
}

// Operand is a field of each child, to be tested in a [Condition]. Create one with
// [Field] or [FieldAt]. Its methods accept any value that [ValueOf] accepts.
//
// A struct field matches its own Go value. Equality is that of [Item.Equivalent], except
// that a string and a Value of kind Bytes differ; a []byte equals both. Inequalities
// compare numbers with numbers, bytes with bytes or base64 strings, a Path with links or
// arrays of keys, and other values with their own kind. A missing field satisfies only
// [Operand.Differs] and [Operand.Missing].
//
// RFC 3339 timestamps compare chronologically, and other strings byte by byte. A timestamp
// that is compared with another string is first converted to UTC, so AtLeast("2026-03-01")
// selects from midnight UTC.
type Operand struct{ text string }

// Field returns the operand for a path relative to each child, in the syntax of
// [ParsePath]. The empty path is the child's own value, and "$key" is its key.
// For a key that comes from a user, use [FieldAt].
func Field(path string) Operand { return Operand{path} }

// FieldAt returns the operand for the given keys below each child. Each key is literal, so
// that a user's name cannot change the condition, whatever dots, quotes or $ it contains:
//
//	tree.FieldAt("members", name).Equals(true)
//
// A key that [Path.Validate] rejects makes the query or the search fail.
func FieldAt(keys ...string) Operand {
	if Path(keys).Validate() != nil {
		// The text of such a path may be that of a valid one. operandOf rejects this form.
		return Operand{invalidOperand + Path(keys).String()}
	}
	return Operand{operand{path: keys}.String()}
}

// Equals returns the condition field = v.
func (o Operand) Equals(v any) Condition { return o.test("=", v) }

// Differs returns the condition field != v, which is also true if the field is
// missing.
func (o Operand) Differs(v any) Condition { return o.test("!=", v) }

// Below returns the condition field < v.
func (o Operand) Below(v any) Condition { return o.test("<", v) }

// AtMost returns the condition field <= v.
func (o Operand) AtMost(v any) Condition { return o.test("<=", v) }

// Above returns the condition field > v.
func (o Operand) Above(v any) Condition { return o.test(">", v) }

// AtLeast returns the condition field >= v.
func (o Operand) AtLeast(v any) Condition { return o.test(">=", v) }

// In returns the condition that the field equals one of the values. Their order and any
// repetitions do not matter. With no values, the condition selects nothing.
//
// A sole slice or array stands for its elements, so an empty one selects nothing. Bytes, a [Path]
// and a type with a marshal method count as one value instead. A sole nil slice of any type selects
// nothing. To compare a field with a whole slice, use [Operand.Equals].
func (o Operand) In(values ...any) Condition { return o.test("in", values...) }

// HasPrefix returns the condition that the field is a string that starts with
// prefix.
func (o Operand) HasPrefix(prefix string) Condition { return o.test("prefix", prefix) }

// Exists returns the condition that the field exists.
func (o Operand) Exists() Condition { return o.test("exists", true) }

// Missing returns the condition that the field does not exist.
func (o Operand) Missing() Condition { return o.test("exists", false) }

func (o Operand) test(operator string, values ...any) Condition {
	return Condition{operator: operator, field: o.text, values: values}
}

// storedForms returns values, followed by the forms that they have as struct fields where a query
// distinguishes those: a []byte is then a base64 string, and a nil []byte or Path is null.
func storedForms(values ...any) []any {
	forms := slices.Clip(values)
	for _, v := range values {
		switch v := v.(type) {
		case []byte:
			forms = append(forms, fieldBytes(v))
		case Path:
			if v == nil {
				forms = append(forms, nil)
			}
		}
	}
	return forms
}

// fieldBytes is converted like a struct field of type []byte.
type fieldBytes []byte

package tree

import "fmt"

// Keywords of the JSON query form.
const (
	keyForm   = "$key"   // {"_": "$key"}: keys of children
	countForm = "$count" // {"_": "$count"}: their number
	valueForm = "$value" // as a shape: the whole value
	atForm    = "$at"    // {"_": "$at", "path": ..., "query": ...}: evaluated at a path
	pathField = "path"   // in atForm: the path as text; required
	bodyField = "query"  // in atForm: the shape; defaults to the whole value
)

// ParseQuery parses a query from JSON. Each form applies to one array or object:
//
//	1 or {}              an object of the children that are leaves
//	"$value"             the whole value, without following links
//	{"_": "$key"}        an array of the children's keys
//	{"_": "$count"}      the number of children
//	{"_": query}         a map: an array of the result of query for each child
//	{"a": query, ...}    an object of the results for the named children
//	{"#": query, ...}    next to other keys, at any depth: query applied to the root
//
// The outermost form may also be {"_": "$at", "path": "a.b", "query": query}, which
// evaluates query at a path. Without "query" it reads the whole value there.
//
// Errors give the position and wrap [ErrInvalid], or [ErrTooLarge] for an oversized
// key or value and for nesting deeper than [MaxDepth].
//
// # Clauses
//
// These clauses may appear next to "_":
//
//	"where": {"age": {">=": 18}, "role": "admin"}   filter; all tests must hold
//	"order": ["team", {"desc": "age"}]              sort by these fields, then by key
//	"offset": 20, "limit": 10                       skip 20, return at most 10
//	"after": ["red", 41, "anna"]                    cursor: the sort values, then the key
//	"keyed": true                                   return an object by key
//	"match": "*.tags.**"                            select descendants, not children
//
// Fields in where and order are paths relative to the child, in the syntax of
// [ParsePath]. The empty path is the child itself, and "$key" is its key.
//
// In where, a plain value tests for equality and an object lists operators. The
// comparisons are =, !=, <, <=, > and >=. They compare values as described at
// [Operand]. The operator "in" takes an array,
// "prefix" a string and "exists" a bool. A missing field satisfies only != and
// "exists": false. Combine conditions with {"$and": [c, ...]}, {"$or": [c, ...]}
// and {"$not": c}. The canonical form uses "$and" only where an object would need
// the same key twice.
//
// The sort order is: missing, null, bools, numbers, strings, bytes, links by path,
// and last arrays and objects, which all compare equal. In "after", [] represents a
// missing field.
//
// # Patterns
//
// With "match", the clauses apply to the descendants whose relative paths match the
// pattern. A pattern is a path in which * matches one key and ** matches zero or
// more keys; in quotes, "*" and "**" are literal keys. Each matching item appears
// once, in path order, parents first. Its key, for "$key", "after" and "keyed", is
// the text of its relative path. The pattern * is the same as no pattern. Patterns
// do not follow links.
//
// # Links
//
// A form applied to a link is applied to the link's target, under the link's key.
// Chains are followed for at most MaxDepth links. A dangling link counts as missing
// in objects, maps, "offset", "limit", conditions and sort fields. Only "$count"
// without clauses counts it.
//
// Fields in where and order follow links too. If the value to compare with is a
// link, as in {"owner": {"_": "$ref", "path": "users.anna"}}, the link itself is
// compared. Links are not followed along the path of "$at", along a link's own
// target path, or inside a whole value.
func ParseQuery(json []byte) (Query, error) {
	v, err := queryRules.parseJSON(json, 0)
	if err != nil {
		return Query{}, fmt.Errorf("query: %w", err)
	}
	return queryOf(v)
}

// NewQuery builds a query from Go data that mirrors the JSON form of [ParseQuery].
// For example, map[string]any{"items": 1} is the query {"items": 1}. It accepts
// whatever [ValueOf] accepts, plus the keys "_" and "#". Errors wrap [ErrInvalid]
// or [ErrTooLarge].
func NewQuery(v any) (Query, error) {
	value, err := queryRules.valueOf(v, 0)
	if err != nil {
		return Query{}, fmt.Errorf("query: %w", err)
	}
	return queryOf(value)
}

// queryOf builds a query from its JSON form.
func queryOf(v Value) (Query, error) {
	if form, _ := v.Get(mapKey); form.Str() == atForm {
		return queryAt(v)
	}
	s, err := shapeOf(v)
	if err != nil {
		return Query{}, err
	}
	return Query{shape: s}.checked()
}

// checked returns q, or an error if its canonical JSON exceeds the limits. The canonical form can
// nest deeper than the input did, and must always parse back.
func (q Query) checked() (Query, error) {
	if q.onlyInProcess() {
		return q, nil
	}
	if _, err := queryRules.parseJSON([]byte(Internals.Untyped(q).String()), 0); err != nil {
		return Query{}, fmt.Errorf("canonical JSON of query %.40s...: %w", q, err)
	}
	return q, nil
}

// queryAt parses the "$at" form.
func queryAt(v Value) (Query, error) {
	var q Query
	for key, value := range v.Members() {
		var err error
		switch {
		case key == mapKey:
		case key == pathField && value.Kind() == String:
			q.at, err = ParsePath(value.Str())
		case key == bodyField:
			q.shape, err = shapeOf(value)
		default:
			err = fmt.Errorf("%q allows only the fields %q (a string) and %q: %w", atForm, pathField, bodyField, ErrInvalid)
		}
		if err != nil {
			return Query{}, errNested("query", key, err)
		}
	}
	if _, found := v.Get(pathField); !found {
		return Query{}, queryError(fmt.Sprintf("%q needs a %q", atForm, pathField))
	}
	return q.checked()
}

// shapeOf builds a shape from its JSON form.
func shapeOf(v Value) (*shape, error) {
	if v.Str() == valueForm {
		return nil, nil
	}
	if isOne(v) || v.Kind() == Object && v.Len() == 0 {
		return &shape{form: formLeaves}, nil
	}
	if v.Kind() != Object {
		return nil, queryError(fmt.Sprintf("expected 1, %q or an object, not %.40s", valueForm, v))
	}
	if inner, found := v.Get(mapKey); found {
		return mapShapeOf(v, inner)
	}
	s := &shape{form: formFields, fields: make([]field, 0, v.Len())}
	for key, value := range v.Members() {
		inner, err := shapeOf(value)
		if err != nil {
			return nil, errNested("query", key, err)
		}
		s.fields = append(s.fields, field{key, inner})
	}
	return setWidth(s), nil
}

// mapShapeOf builds a map from its JSON form v, whose "_" member is inner.
func mapShapeOf(v, inner Value) (*shape, error) {
	which, err := selectionOf(v)
	if err != nil {
		return nil, err
	}
	s := &shape{form: formEach, selection: which}
	switch inner.Str() {
	case keyForm:
		s.form = formKeys
	case countForm:
		s.form = formCount
	}
	if err := s.checkKeyed(); err != nil {
		return nil, errNested("query", selectKeyed, err)
	}
	if s.form != formEach {
		return setWidth(s), nil
	}
	if s.each, err = shapeOf(inner); err != nil {
		return nil, errNested("query", mapKey, err)
	}
	return setWidth(s), nil
}

// checkKeyed rejects "keyed" together with "$key" or "$count".
func (s *shape) checkKeyed() error {
	if s.form != formEach && s.selection != nil && s.selection.keyed {
		return fmt.Errorf("keyed cannot be combined with %q or %q: %w", keyForm, countForm, ErrInvalid)
	}
	return nil
}

// isOne reports whether v is 1 or 1.0.
func isOne(v Value) bool { return v.Int() == 1 || v.Float() == 1 }

// queryError returns an error with an empty position. Callers prepend keys with errNested.
func queryError(text string) error {
	return &PathError{Op: "query", Err: fmt.Errorf("%s: %w", text, ErrInvalid)}
}

// String returns the canonical JSON form of q.
func (q Query) String() string { return q.value().String() }

// MarshalJSON returns the canonical JSON form of q, which [ParseQuery] reads back
// as the same query. Equal queries have identical JSON.
//
// A query from Map.Query or Group.Query of package cluster depends on a Go type, for which
// the JSON has a list of fields. That list follows a link that is stored in place of a struct
// or of a collection of structs. It has each field under its name, in lower case, with a
// lower-case initial, and under its Go name if that differs only in case. It returns whole
// values below 16 levels, or below fewer if the list would otherwise exceed 512 entries.
// A value whose type has a marshal method is whole too, because only the type knows its keys.
// The filter and the order have each field under its name alone, so migrate records that have it in another case.
//
// A query from SearchQuery or CountQuery of package cluster has no such form, and the error matches [ErrInvalid].
// Its [Query.String] and [Query.Text] are only descriptions, which the parsers refuse.
func (q Query) MarshalJSON() ([]byte, error) {
	if q.onlyInProcess() {
		return nil, errOnlyInProcess
	}
	return q.value().MarshalJSON()
}

// UnmarshalJSON sets q to the query that [ParseQuery] reads from data. After an error, q is unchanged.
func (q *Query) UnmarshalJSON(data []byte) error {
	parsed, err := ParseQuery(data)
	if err != nil {
		return err
	}
	*q = parsed
	return nil
}

// value returns the canonical JSON form of q.
func (q Query) value() Value {
	if q.shape != nil && len(q.at) == 0 {
		return q.shape.value()
	}
	// These keys are in the order of CompareKeys.
	members := []member{{mapKey, StringValue(atForm)}, {pathField, StringValue(q.at.String())}}
	if q.shape != nil {
		members = append(members, member{bodyField, q.shape.value()})
	}
	return objectOf(members)
}

// value returns the canonical JSON form of s.
func (s *shape) value() Value {
	if s == nil {
		return StringValue(valueForm)
	}
	switch s.form {
	case formTyped:
		return s.portable().value()
	case formLeaves:
		return IntValue(1)
	case formKeys:
		return s.mapValue(StringValue(keyForm))
	case formCount:
		return s.mapValue(StringValue(countForm))
	case formEach:
		return s.mapValue(s.each.value())
	}
	members := make([]member, 0, len(s.fields))
	for _, f := range s.fields {
		members = append(members, member{f.key, f.shape.value()})
	}
	return objectOf(members)
}

// mapValue returns the JSON form of the map s, with inner as its "_" member.
func (s *shape) mapValue(inner Value) Value {
	members := []member{{mapKey, inner}}
	if s.selection != nil {
		members = append(members, s.selection.members()...)
	}
	return objectOf(members)
}

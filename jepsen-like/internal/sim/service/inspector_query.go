package service

import (
	"math"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/tree"
)

// buildQuery makes a query of the model with the library's query builder.
func buildQuery(q oracle.Query) (tree.Query, error) {
	return tree.Subtree(tree.Path(q.Path)).Select(buildShape(q.Shape))
}

func buildShape(s *oracle.Shape) tree.Shape {
	switch {
	case s == nil:
		return tree.Whole()
	case s.Form == oracle.Keys:
		return buildSelection(tree.Keys(), s.Select)
	case s.Form == oracle.Count:
		return buildSelection(tree.Count(), s.Select)
	case s.Form == oracle.Each:
		return buildSelection(tree.Each(buildShape(s.Each)), s.Select)
	}
	var leaves, others []string
	for _, key := range oracle.SortedKeys(s.Fields) {
		if field := s.Fields[key]; field != nil && field.Form == oracle.Leaves {
			leaves = append(leaves, key)
		} else {
			others = append(others, key)
		}
	}
	fields := tree.Fields(leaves...)
	for _, key := range others {
		fields = fields.With(key, buildShape(s.Fields[key]))
	}
	return fields
}

func buildSelection(m tree.MapShape, s *oracle.Selection) tree.MapShape {
	if s == nil {
		return m
	}
	if s.Match != nil {
		var pattern []string
		for _, key := range s.Match {
			if key != "*" && key != "**" {
				key = oracle.Text(key)
			}
			pattern = append(pattern, key)
		}
		m = m.Match(strings.Join(pattern, "."))
	}
	if s.Where != nil {
		m = m.Where(buildFilter(*s.Where))
	}
	for _, ordering := range s.Order {
		if ordering.Descending {
			m = m.OrderByDescending(ordering.By.String())
		} else {
			m = m.OrderBy(ordering.By.String())
		}
	}
	if s.After != nil {
		m = m.After(goValue(s.Position()).([]any)...)
	}
	if s.Limit != nil {
		m = m.Limit(*s.Limit)
	}
	if s.Keyed {
		m = m.Keyed()
	}
	return m.Offset(s.Offset)
}

func buildFilter(f oracle.Filter) tree.Condition {
	var of []tree.Condition
	for _, inner := range f.Of {
		of = append(of, buildFilter(inner))
	}
	field, v := tree.Field(f.Operand.String()), goValue(f.Value.V)
	switch f.Operator {
	case "$and":
		return tree.And(of...)
	case "$or":
		return tree.Or(of...)
	case "$not":
		return tree.Not(of[0])
	case "in":
		values := v.([]any)
		if len(values) == 1 {
			if array, err := tree.ValueOf(values[0]); err == nil && array.Kind() == tree.Array {
				return field.In(array) // a lone slice would also match its elements
			}
		}
		return field.In(values...)
	case "prefix":
		return field.HasPrefix(v.(string))
	case "exists":
		if v == true {
			return field.Exists()
		}
		return field.Missing()
	}
	return map[string]func(any) tree.Condition{
		"=": field.Equals, "!=": field.Differs, "<": field.Below, "<=": field.AtMost, ">": field.Above, ">=": field.AtLeast,
	}[f.Operator](v)
}

// goValue returns a value of the model as the Go data that the library takes.
func goValue(v any) any {
	switch v := v.(type) {
	case int64:
		if v >= 0 && v <= math.MaxInt { // an int has 32 bits on some platforms
			return []any{v, uint64(v), int(v)}[v%3]
		}
	case oracle.Bytes:
		// For a []byte the builder would also ask for the base64 string, unlike the model's query.
		value, err := tree.ValueOf([]byte(v))
		if err != nil {
			panic(err) // the model's bytes are short
		}
		return value
	case oracle.Link:
		return tree.Path(v.Path())
	case []any:
		list := make([]any, len(v))
		for i, element := range v {
			list[i] = goValue(element)
		}
		return list
	case map[string]any:
		object := make(map[string]any, len(v))
		for key, member := range v {
			object[key] = goValue(member)
		}
		return object
	}
	return v
}

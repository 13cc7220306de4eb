package general

import (
	"fmt"
	"maps"
	"strings"

	"example.com/gstate/jepsen-like/oracle"
)

// The methods in this file write a query in its JSON form and in its text form.

func (g *generator) atForm(q oracle.Query) any {
	form := map[string]any{"_": "$at", "path": q.Path.String()}
	if q.Shape != nil || g.oneIn(2) {
		form["query"] = g.shapeForm(q.Shape)
	}
	return form
}

func (g *generator) shapeForm(s *oracle.Shape) any {
	if s == nil {
		return "$value"
	}
	form := map[string]any{}
	switch s.Form {
	case oracle.Leaves:
		return pick[any](g, 1, 1.0, form)
	case oracle.Fields:
		for _, key := range oracle.SortedKeys(s.Fields) {
			form[key] = g.shapeForm(s.Fields[key])
		}
	case oracle.Each:
		form["_"] = g.shapeForm(s.Each)
	default:
		form["_"] = string(s.Form)
	}
	if s.Select != nil {
		g.addSelection(form, s.Select)
	}
	return form
}

func (g *generator) addSelection(form map[string]any, s *oracle.Selection) {
	if s.Match != nil {
		form["match"] = patternText(s.Match, func(key string) string { return oracle.Path{key}.String() })
	}
	if s.Where != nil {
		form["where"] = g.filterForm(*s.Where)
	}
	order := mapped(s.Order, func(o oracle.Ordering) any {
		if o.Descending {
			return map[string]any{"desc": o.By.String()}
		}
		return o.By.String()
	})
	if len(order) == 1 && g.oneIn(2) {
		form["order"] = order[0]
	} else if len(order) > 0 {
		form["order"] = order
	}
	if s.After != nil {
		form["after"] = s.Position()
	}
	if s.Offset > 0 {
		form["offset"] = s.Offset
	}
	if s.Limit != nil {
		form["limit"] = *s.Limit
	}
	if s.Keyed || g.oneIn(8) {
		form["keyed"] = s.Keyed
	}
}

func (g *generator) filterForm(f oracle.Filter) map[string]any {
	inner := mapped(f.Of, func(f oracle.Filter) any { return g.filterForm(f) })
	switch _, isObject := f.Value.V.(map[string]any); {
	case f.Operator == "$not":
		return map[string]any{"$not": inner[0]}
	case len(inner) > 0:
		merged, terms := map[string]any{}, 0
		for _, form := range inner {
			maps.Copy(merged, form.(map[string]any))
			terms += len(form.(map[string]any))
		}
		if f.Operator == "$and" && len(merged) == terms && !g.oneIn(3) {
			return merged
		}
		return map[string]any{f.Operator: inner}
	case f.Operator == "=" && !isObject && g.oneIn(2):
		return map[string]any{f.Operand.String(): f.Value.V}
	}
	return map[string]any{f.Operand.String(): map[string]any{f.Operator: f.Value.V}}
}

func patternText(pattern []string, keyText func(string) string) string {
	return strings.Join(mapped(pattern, func(key string) string {
		if key == "*" || key == "**" {
			return key
		}
		return keyText(key)
	}), ".")
}

// keyText returns a key for the text form, which reserves more characters and words
// than a path does.
func keyText(key string) string {
	if key == "" || key == "limit" || strings.Trim(key, "abcdefghijklmnopqrstuvwxyz0123456789") != "" {
		return oracle.Text(key)
	}
	return key
}

func pathText(path oracle.Path) string {
	if len(path) == 0 {
		return "."
	}
	return strings.Join(mapped(path, keyText), ".")
}

func operandText(o oracle.Operand) string {
	if o.Key {
		return "$key"
	}
	return pathText(o.Path)
}

func (g *generator) queryText(q oracle.Query) string {
	if q.Shape == nil {
		return pathText(q.Path)
	}
	return pathText(q.Path) + pick(g, "", " ") + g.shapeText(q.Shape)
}

// innerText is shapeText where the leaves are the default.
func (g *generator) innerText(s *oracle.Shape) string {
	if s != nil && s.Form == oracle.Leaves && g.oneIn(2) {
		return ""
	}
	return " " + g.shapeText(s)
}

func (g *generator) shapeText(s *oracle.Shape) string {
	switch {
	case s == nil:
		return "$value"
	case s.Form == oracle.Leaves || s.Form == oracle.Fields:
		return "{" + strings.Join(mapped(oracle.SortedKeys(s.Fields), func(key string) string {
			if key == oracle.Anchor {
				return key + g.innerText(s.Fields[key])
			}
			return keyText(key) + g.innerText(s.Fields[key])
		}), pick(g, ",", ", ")) + "}"
	case s.Form == oracle.Each:
		return "[" + selectionText(s.Select) + "]" + g.innerText(s.Each)
	}
	return "[" + selectionText(s.Select) + "] " + string(s.Form)
}

func selectionText(s *oracle.Selection) string {
	if s == nil {
		return ""
	}
	var words []string
	if s.Where != nil {
		words = append(words, filterText(*s.Where, "$or"))
	}
	if s.Match != nil {
		words = append(words, "match", patternText(s.Match, keyText))
	}
	if len(s.Order) > 0 {
		words = append(words, "order", strings.Join(mapped(s.Order, func(o oracle.Ordering) string {
			if o.Descending {
				return "-" + operandText(o.By)
			}
			return operandText(o.By)
		}), ", "))
	}
	if s.After != nil {
		words = append(words, "after", oracle.Text(s.Position()))
	}
	if s.Offset > 0 {
		words = append(words, fmt.Sprint("offset ", s.Offset))
	}
	if s.Limit != nil {
		words = append(words, fmt.Sprint("limit ", *s.Limit))
	}
	if s.Keyed {
		words = append(words, "keyed")
	}
	return strings.Join(words, " ")
}

// filterText writes a filter inside an operator. It uses parentheses only where the
// precedence needs them.
func filterText(f oracle.Filter, inside string) string {
	inner := mapped(f.Of, func(of oracle.Filter) string { return filterText(of, f.Operator) })
	switch f.Operator {
	case "$not":
		return "not " + inner[0]
	case "$and", "$or":
		text := strings.Join(inner, " "+f.Operator[1:]+" ")
		if inside == "$or" || inside == f.Operator {
			return text
		}
		return "(" + text + ")"
	case "exists":
		if f.Value.V == false {
			return operandText(f.Operand) + " missing"
		}
		return operandText(f.Operand) + " exists"
	}
	return operandText(f.Operand) + " " + f.Operator + " " + oracle.Text(f.Value.V)
}

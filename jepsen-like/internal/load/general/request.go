package general

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"

	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// The methods in this file turn steps into HTTP requests. Where the API accepts
// several spellings of one request, they draw one.

func statePath(path oracle.Path) string {
	keys := slices.Clone(path)
	for i, key := range keys {
		keys[i] = url.PathEscape(key)
	}
	return "/v1/state/" + strings.Join(keys, "/")
}

// addressable reports whether a URL can name the item.
func addressable(path oracle.Path) bool { return !slices.Contains(path, "") }

func (g *generator) writeRequest(w Write) client.Message {
	switch w.Route {
	case ViaItem:
		return g.itemRequest(w.Transaction)
	case ViaRoot:
		value := w.Then[0].Value.V
		for _, key := range slices.Backward(w.Then[0].Path) {
			value = map[string]any{key: value}
		}
		return client.Message{Method: http.MethodPut, Path: statePath(nil), Query: url.Values{"merge": {"true"}}, Body: g.spell(value)}
	case ViaQuota:
		quota := w.Then[0]
		body := map[string]any{"path": g.pathForm(quota.Path)}
		if quota.Pattern {
			body = map[string]any{"pattern": quota.QuotaTarget()}
		}
		for name, limit := range map[string]int{"items": quota.Quota.Items, "bytes": quota.Quota.Bytes, "children": quota.Quota.Children} {
			if limit > 0 {
				body[name] = limit
			}
		}
		return client.Message{Method: http.MethodPut, Path: "/v1/quotas", Query: url.Values{}, Body: g.spell(body)}
	}
	body := map[string]any{"if": g.clauseForms(w.If), "then": g.clauseForms(w.Then)}
	if w.HasElse {
		body["else"] = g.clauseForms(w.Else)
	}
	return client.Message{Method: http.MethodPost, Path: "/v1/transaction", Query: url.Values{}, Body: g.spell(body)}
}

var itemMethods = map[string]string{
	"put": http.MethodPut, "set": http.MethodPut, "replace": http.MethodPut,
	"insert": http.MethodPost, "update": http.MethodPatch, "remove": http.MethodDelete,
}

func (g *generator) itemRequest(t oracle.Transaction) client.Message {
	operation := t.Then[0]
	m := client.Message{Method: itemMethods[operation.Kind], Path: statePath(operation.Path), Query: url.Values{}, Header: http.Header{}}
	if operation.Kind != "remove" {
		m.Body = g.spell(operation.Value.V)
	}
	switch operation.Kind {
	case "set":
		m.Query.Set("merge", "true")
	case "put":
		m.Query.Set("merge", "false")
	case "replace":
		m.Query.Set("replace", "true")
	}
	for _, c := range slices.Concat(t.If, t.Then[1:]) {
		switch c.Kind {
		case "exists":
			m.Header.Set("If-Match", "*")
		case "missing":
			m.Header.Set("If-None-Match", "*")
		case "unmodified":
			m.Header.Set("If-Match", fmt.Sprintf(pick(g, `"%d"`, "%d"), c.Revision))
		case "held":
			m.Query.Set("if-held", fmt.Sprintf("%v:%d", c.Path, c.Revision))
		case "expire":
			m.Query.Set("ttl", c.TTL.String())
		case "keep-while":
			m.Query.Set("while", c.Keeper.String())
		}
	}
	return m
}

func (g *generator) pathForm(path oracle.Path) any {
	if len(path) == 0 || g.oneIn(2) {
		return path.String()
	}
	return mapped(path, func(key string) any { return key })
}

func (g *generator) clauseForms(clauses []oracle.Clause) []any { return mapped(clauses, g.clauseForm) }

func (g *generator) clauseForm(c oracle.Clause) any {
	form := map[string]any{c.Kind: g.pathForm(c.Path)}
	switch c.Kind {
	case "exists", "missing", "remove", "delete", "persist":
	case "unmodified", "item-unmodified":
		form["since"] = c.Revision
	case "held":
		form["token"] = c.Revision
	case "matches":
		form["path"], form["matches"], form["result"] = form["matches"], g.shapeForm(c.Shape), c.Value.V
	case "union", "difference":
		form["values"] = c.Value.V
	case "remove-at":
		form["index"] = c.Value.V
	case "expire":
		form["ttl"] = c.TTL.String()
	case "keep-while":
		form["keeper"] = g.pathForm(c.Keeper)
	case "on-leave":
		form["make"] = g.clauseForms(c.Leave)
	default:
		form["value"] = c.Value.V
	}
	return form
}

func (g *generator) readRequest(r Read) client.Message {
	m := client.Message{Method: http.MethodGet, Path: statePath(r.Path), Query: url.Values{}}
	switch {
	case r.Query:
		body := map[string]any{"path": g.pathForm(r.Path), "query": g.shapeForm(r.Shape)}
		if g.oneIn(4) {
			body = map[string]any{"query": g.atForm(oracle.Query{Path: r.Path, Shape: r.Shape})}
		}
		m.Method, m.Path, m.Body = http.MethodPost, "/v1/query", g.spell(body)
	case r.Search != "":
		m.Path, m.Query = "/v1/search", url.Values{"path": {r.Path.String()}, "text": {r.Search}, "limit": {fmt.Sprint(r.Page.Limit)}}
	case r.Page != nil:
		m.Path, m.Query = "/v1/children", url.Values{
			"path": {r.Path.String()}, "offset": {fmt.Sprint(r.Page.Offset)}, "limit": {fmt.Sprint(r.Page.Limit)}, "depth": {fmt.Sprint(r.Page.Depth)},
		}
		if r.Page.From != nil {
			m.Query.Set("from", *r.Page.From)
		}
	case r.Children:
		m.Query.Set("children", "true")
	}
	if r.Linearizable {
		m.Query.Set("read", "linearizable")
	}
	if r.Exactly > 0 {
		m.Query.Set("rev", fmt.Sprint(r.Exactly))
	}
	if r.AtLeast > 0 {
		m.Query.Set("revision", fmt.Sprint(r.AtLeast))
	}
	return m
}

func (g *generator) watchParameters(o Options) url.Values {
	parameters := url.Values{}
	switch g.IntN(4) {
	case 0:
		parameters.Set("query", string(g.spell(g.atForm(o.Query))))
	case 1:
		parameters.Set("path", o.Query.Path.String())
		parameters.Set("query", string(g.spell(g.shapeForm(o.Query.Shape))))
	default:
		parameters.Set("text", g.queryText(o.Query))
	}
	for _, option := range []string{o.Delivery, o.Content} {
		if option != "" {
			parameters.Set(option, "true")
		}
	}
	if o.Since > 0 {
		parameters.Set("since", fmt.Sprint(o.Since))
	}
	return parameters
}

// jsonToken matches a string, a number with a fraction, or a separator.
var jsonToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\d\.\d+(?:e[-+]\d+)?|[,:\[\]{}]`)

// spell returns the JSON of a value, sometimes with white space, escapes and exponents.
func (g *generator) spell(v any) []byte {
	text := oracle.Text(v)
	if len(text) > 2000 || !g.oneIn(4) {
		return []byte(text)
	}
	return []byte(jsonToken.ReplaceAllStringFunc(text, func(token string) string {
		switch {
		case token[0] == '"':
			return g.spellString(token)
		case len(token) == 1:
			return pick(g, "", "", " ", "\n") + token + pick(g, "", "", "\t", "\r ")
		case !strings.Contains(token, "e"):
			return token + pick(g, "", "0", "e0", "E+0", "e-00")
		}
		return token
	}))
}

var shortEscapes = map[rune]string{'"': `\"`, '\\': `\\`, '/': `\/`, '\b': `\b`, '\f': `\f`, '\n': `\n`, '\r': `\r`, '\t': `\t`}

func (g *generator) spellString(token string) string {
	var content string
	if json.Unmarshal([]byte(token), &content) != nil {
		return token
	}
	text := []byte{'"'}
	for _, r := range content {
		switch short, ok := shortEscapes[r]; {
		case ok:
			text = append(text, short...)
		case r < ' ' || g.oneIn(8) || r > 0x7f && g.oneIn(2):
			for _, unit := range utf16.AppendRune(nil, r) {
				text = fmt.Appendf(text, pick(g, `\u%04x`, `\u%04X`), unit)
			}
		default:
			text = append(text, string(r)...)
		}
	}
	return string(text) + `"`
}

func mapped[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, element := range list {
		out[i] = f(element)
	}
	return out
}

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

package tree

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// ParseQueryText parses the text form of a query, which is meant for command lines:
//
//	users.anna                                 the whole value at a path; "." is the root
//	users.anna {}                              its children that are leaves
//	users.anna {name, address {city}}          named children
//	users[] {name}                             {name} for each child of users
//	users[] $value                             the whole value of each child
//	users[] $key                               the children's keys
//	users[age >= 18 or role = "admin"] $count  the number of matching children
//	users[role = "user" order team, -age limit 10] {name, team}
//	users[match *.tags.** limit 5] $key        the paths of 5 matching descendants
//
// The text form has the same features and semantics as [ParseQuery]. Its grammar
// follows, in EBNF. White space separates words and may appear anywhere except
// inside a path or pattern.
//
//	query     = path [ fields | map ] | fields | map .       no shape: the whole value
//	shape     = fields | map | "$value" .                    $value: the whole value
//	fields    = "{" [ field { "," field } ] "}" .            {}: all leaf children
//	field     = ( key | "#" ) [ shape ] .                    no shape: same as {}
//	map       = "[" [ condition ] { clause } "]" [ "$key" | "$count" | shape ] .
//	clause    = "match" pattern | "order" by { "," by } | "after" value
//	          | "offset" number | "limit" number | "keyed" .
//	by        = [ "-" ] operand .                            "-": descending
//	condition = all { "or" all } .
//	all       = one { "and" one } .
//	one       = "not" one | "(" [ condition ] ")" | operand test .
//	test      = ( "=" | "!=" | "<" | "<=" | ">" | ">=" | "in" | "prefix" ) value
//	          | "exists" | "missing" .
//	operand   = path | "$key" .
//	path      = "." | key { "." key } .
//	pattern   = ( key | "*" | "**" ) { "." ( key | "*" | "**" ) } .
//
// Values and numbers are JSON, so strings need double quotes. Keys follow the
// quoting rules of [ParsePath]. A key must also be quoted if it contains =, <, > or
// !, if it starts with - or $, or if it is an operand and one of the words and, or,
// not, match, order, after, offset, limit and keyed. The condition () is always
// true.
//
// Errors wrap [ErrInvalid], or [ErrTooLarge] beyond the limits of ParseQuery. They
// give the column, counted in characters from 1, and what was expected. If only the
// query's JSON form is nested too deeply, the error gives a byte offset in that
// form.
func ParseQueryText(text string) (Query, error) {
	r := textReader{text: text, src: []byte(text)}
	q := r.query()
	if r.err != nil {
		return Query{}, r.err
	}
	return q.checked()
}

// Keywords that exist only in the text form.
const (
	textAnd, textOr, textNot = "and", "or", "not"
	textExists, textMissing  = "exists", "missing"
	textSelf                 = "." // the empty path
)

// textClauses are the keywords that begin a clause. textWords are all keywords that can appear in
// the position of an operand.
var (
	textClauses = []string{selectMatch, selectOrder, selectAfter, selectOffset, selectLimit, selectKeyed}
	textWords   = append([]string{textAnd, textOr, textNot}, textClauses...)
)

// isTextBare reports whether key can appear unquoted in a text query.
func isTextBare(key string) bool {
	return isBare(key) && !strings.ContainsAny(key, textStops) && key[0] != '-' && key[0] != '$'
}

// query parses the whole text.
func (r *textReader) query() (q Query) {
	if !utf8.ValidString(r.text) {
		r.fail(0, fmt.Errorf("text is not UTF-8: %w", ErrInvalid))
	}
	if !r.atShape() {
		q.at = r.path()
	}
	if r.atShape() {
		q.shape = r.shape()
	}
	if r.peek(); r.at < len(r.text) {
		r.want("{, [ or the end")
	}
	return q
}

// path reads a path.
func (r *textReader) path() Path {
	token, at := r.take()
	if token == textSelf {
		return nil
	}
	if token == "" {
		r.want("a path, . for the root, { or [")
	}
	p, err := ParsePath(token)
	r.fail(at, err)
	return p
}

// key reads the key of a field.
func (r *textReader) key() (key string, at int) {
	token, at := r.take()
	switch token {
	case "":
		r.want("a key")
		return "", at
	case anchorKey:
		return anchorKey, at
	}
	p, err := ParsePath(token)
	if err == nil && len(p) != 1 {
		err = fmt.Errorf("expected one key, not the path %.40s; select nested fields with { }: %w", token, ErrInvalid)
	}
	if r.fail(at, err); err != nil {
		return "", at
	}
	return p[0], at
}

func (r *textReader) atShape() bool { c := r.peek(); return c == '{' || c == '[' }

// shape reads an optional shape. The default is {}.
func (r *textReader) shape() *shape {
	r.enter()
	defer r.leave()
	switch {
	case r.accept('['):
		return setWidth(r.mapShape())
	case r.acceptWord(valueForm):
		return nil
	case r.accept('{') && !r.accept('}'):
		return setWidth(r.fields())
	}
	return &shape{form: formLeaves}
}

// fields reads a field list and its closing brace.
func (r *textReader) fields() *shape {
	s := &shape{form: formFields}
	keys := make(map[string]bool)
	for more := true; more; more = r.accept(',') {
		key, at := r.key()
		if keys[key] {
			r.fail(at, fmt.Errorf("duplicate key %.40q: %w", key, ErrInvalid))
		}
		keys[key] = true
		s.fields = append(s.fields, field{key, r.shape()})
	}
	if !r.accept('}') {
		r.want("{, [, a comma or }")
	}
	slices.SortFunc(s.fields, func(a, b field) int { return CompareKeys(a.key, b.key) })
	return s
}

// mapShape reads a map after its opening bracket.
func (r *textReader) mapShape() *shape {
	s := &shape{form: formEach, selection: r.selection()}
	r.peek()
	at := r.at
	switch {
	case r.acceptWord(keyForm):
		s.form = formKeys
	case r.acceptWord(countForm):
		s.form = formCount
	default:
		s.each = r.shape()
	}
	r.fail(at, s.checkKeyed())
	return s
}

// selection reads a selection and its closing bracket.
func (r *textReader) selection() *selection {
	s := &selection{limit: noLimit}
	if r.peek() != ']' && !slices.Contains(textClauses, r.token()) {
		s.where = r.condition()
	}
	offsets := make(map[string]int)
	for r.err == nil && !r.accept(']') {
		word, at := r.take()
		if _, twice := offsets[word]; twice {
			r.fail(at, fmt.Errorf("duplicate %s clause: %w", word, ErrInvalid))
		}
		offsets[word] = at
		r.clause(s, word, at)
	}
	r.fail(offsets[selectAfter], s.resolveCursor())
	return s.orNone()
}

// clause reads the rest of the clause whose keyword is word, found at the given offset.
func (r *textReader) clause(s *selection, word string, at int) {
	var given Value
	switch word {
	case selectOrder:
		s.setOrder(r.order())
		return
	case selectMatch:
		var token string
		token, at = r.take()
		given = StringValue(token)
	case selectKeyed:
		given = BoolValue(true)
	case selectAfter, selectOffset, selectLimit:
		r.peek()
		at = r.at
		given = r.value()
	default:
		r.at = at
		r.want("and, or, " + strings.Join(textClauses, ", ") + " or ]")
	}
	if r.err == nil {
		r.fail(at, s.read(word, given))
	}
}

// order reads a list of sort fields.
func (r *textReader) order() []ordering {
	var order []ordering
	for more := true; more; more = r.accept(',') {
		order = append(order, ordering{descending: r.accept('-'), by: r.operand()})
	}
	return order
}

// operand reads an operand.
func (r *textReader) operand() operand {
	token, at := r.take()
	switch {
	case token == "":
		r.want(`a field path, . or $key`)
		return operand{}
	case token == textSelf:
		return operand{}
	case slices.Contains(textWords, token):
		r.fail(at, fmt.Errorf("expected a field path; %s is a keyword, so quote it to use it as a key: %w", token, ErrInvalid))
	}
	o, err := operandOf(token)
	r.fail(at, err)
	return o
}

// condition reads a disjunction.
func (r *textReader) condition() condition {
	either := []condition{r.conjunction()}
	for r.acceptWord(textOr) {
		either = append(either, r.conjunction())
	}
	return anyOf(either...)
}

// conjunction reads a conjunction.
func (r *textReader) conjunction() condition {
	all := []condition{r.unary()}
	for r.acceptWord(textAnd) {
		all = append(all, r.unary())
	}
	return allOf(all...)
}

// unary reads a comparison, a negation or a parenthesized condition.
func (r *textReader) unary() condition {
	r.enter()
	defer r.leave()
	switch {
	case r.acceptWord(textNot):
		return not(r.unary())
	case !r.accept('('):
		return r.comparison()
	case r.accept(')'):
		return nil
	}
	c := r.condition()
	if !r.accept(')') {
		r.want("and, or or )")
	}
	return c
}

// comparison reads an operand and its test.
func (r *textReader) comparison() condition {
	about := r.operand()
	operator := r.operator()
	r.peek()
	at := r.at
	var given Value
	switch operator {
	case textExists, textMissing:
		operator, given = textExists, BoolValue(operator == textExists)
	default:
		given = r.value()
	}
	var one test
	if r.err == nil {
		var err error
		one, err = newTest(operator, given)
		r.fail(at, err)
	}
	return condition{{word: about.String(), operand: about, tests: []test{one}}}
}

// textOperators lists the operators. Each precedes any operator that is a prefix of it.
var textOperators = []string{"!=", "<=", ">=", "<", ">", "=", "in", "prefix", textExists, textMissing}

// operator reads an operator. Symbolic operators need no surrounding white space.
func (r *textReader) operator() string {
	word := r.token()
	for _, operator := range textOperators {
		if word == operator || word == "" && strings.HasPrefix(r.text[r.at:], operator) {
			r.at += len(operator)
			return operator
		}
	}
	r.want("one of the operators " + strings.Join(textOperators, " "))
	return ""
}

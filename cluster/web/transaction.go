package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// maxClauses is the maximum length of a list in a transaction. Package fsm has the same limit, but checks
// it only after the whole list is in memory, and a body can hold hundreds of thousands of clauses.
const maxClauses = 4096

func (h *handler) transact(ctx context.Context, c *call) error {
	if err := rejectConditions(c.r.Header); err != nil {
		return err
	}
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	transaction, err := parseTransaction(ctx, body)
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	if err := c.requireDeclare(transaction); err != nil {
		return err
	}
	if c.r.Header.Get(api.ImportHeader) != "" {
		for i, op := range transaction.Then {
			transaction.Then[i] = nodehook.Open(h.node.Internals()).Imported(op)
		}
	}
	result, err := h.commit(c.withImport(ctx, transaction), c, transaction)
	if err != nil {
		return err
	}
	operations := transaction.Then
	if result.Else {
		operations = transaction.Else
	}
	return respondResult(c.w, result, len(operations))
}

// respondResult responds with the results of a transaction's first n operations.
func respondResult(w http.ResponseWriter, result cluster.Result, n int) error {
	body := api.TransactionResult{Revision: result.Revision, Else: result.Else, Results: make([]json.RawMessage, n)}
	for i := range n {
		body.Results[i] = rawJSON(result.Value(i))
	}
	return respond(w, http.StatusOK, body)
}

// parseTransaction parses the body of a transaction. Any unrecognized input is an error, because ignoring
// a condition would allow the write that it was meant to prevent.
func parseTransaction(ctx context.Context, body []byte) (transaction cluster.Transaction, err error) {
	r, queryTokens := newBodyReader(span{text: body, body: body}), 0
	// A parsed query takes more memory than the body has reserved for its values.
	admitQuery := func(clause fields) error {
		query := clause["matches"].text
		queryTokens += countTokens(query)
		if err := checkQueryTokens(queryTokens); err != nil {
			return err
		}
		return account.JobOf(ctx).Reserve(ctx, account.Queries, parsedMemory(query))
	}
	err = r.object([]string{"if", "then", "else"}, func(name string) error {
		switch name {
		case "if":
			return readClauses(r, "condition", conditionForms, admitQuery, &transaction.If)
		case "then":
			return readClauses(r, "operation", operationForms, nil, &transaction.Then)
		}
		return readClauses(r, "else operation", operationForms, nil, &transaction.Else)
	})
	if err == nil {
		err = r.End("object")
	}
	if err == nil && transaction.If == nil && transaction.Then == nil {
		err = invalid(`neither "if" nor "then" is given`)
	}
	return transaction, err
}

// readClauses parses a list of clauses. It leaves *into non-nil, to distinguish an empty list from an
// absent one. As in package fsm, errors identify a clause by what and its 1-based position. admit, if not nil,
// may reject a clause before it is parsed.
func readClauses[T any](r bodyReader, what string, known forms[T], admit func(fields) error, into *[]T) error {
	*into = []T{}
	names, reused := known.names(), fields{}
	return r.Array(func() error {
		if len(*into) == maxClauses {
			return fmt.Errorf("%w: more than %d %ss", cluster.ErrTooLarge, maxClauses, what)
		}
		clause, err := r.clause(names, reused)
		if err == nil && admit != nil {
			err = admit(clause)
		}
		var made T
		if err == nil {
			made, err = known.read(clause)
		}
		if err != nil {
			return fmt.Errorf("%s %d: %w", what, len(*into)+1, err)
		}
		if len(*into) == cap(*into) { // append's smaller steps would allocate a long list five times
			*into = slices.Grow(*into, len(*into))
		}
		*into = append(*into, made)
		return nil
	})
}

// outcome resolves the write whose ID is in the body. It is a POST because it has a side effect: a write
// that has not been applied yet is abandoned.
func (h *handler) outcome(ctx context.Context, c *call) error {
	body, err := c.readFields(ctx, []string{"write"})
	if err != nil {
		return err
	}
	text, err := body.value("write")
	id, malformed := cluster.ParseWriteID(text.Str())
	if err = cmp.Or(err, inField("write", malformed)); err != nil {
		return inField("body", err)
	}
	result, err := h.node.Outcome(ctx, id)
	if err != nil {
		return err
	}
	return respondResult(c.w, result, len(result.Values()))
}

// A clause is the JSON object for one condition or operation of a transaction. One field names the kind,
// such as "set", and holds the path. Other fields, such as "value", hold the arguments.

// form describes the fields of one kind of clause and how to parse it.
type form[T any] struct {
	// required and optional name the required argument field and the optional ones. Either can be empty.
	required string
	optional []string
	// read converts a clause of this kind to a condition or an operation.
	read func(clause fields, kind string) (T, error)
}

// forms maps each kind that a list accepts to its form.
type forms[T any] map[string]form[T]

// conditionForms has a form for each constructor of a cluster.Condition.
var conditionForms = forms[cluster.Condition]{
	"exists":          pathForm(cluster.Exists),
	"missing":         pathForm(cluster.Missing),
	"unmodified":      argumentForm("since", fields.revision, cluster.Unmodified),
	"item-unmodified": argumentForm("since", fields.revision, cluster.ItemUnmodified),
	"equals":          valueForm(cluster.Equals),
	"held":            argumentForm("token", fields.revision, cluster.Held),
	"matches":         {required: "result", optional: []string{"path"}, read: readMatches},
}

// operationForms has a form for each constructor of a cluster.Op.
var operationForms = func() forms[cluster.Op] {
	all := maps.Clone(onLeaveForms)
	all["on-leave"] = argumentForm("make", fields.onLeaveOps, func(path tree.Path, ops []cluster.Op) cluster.Op { return cluster.OnLeave(path, ops...) })
	all["delete-when-empty"] = pathForm(cluster.DeleteWhenEmpty)
	all["declare"], all["consume"] = declareForm(cluster.Declare), declareForm(cluster.Consume)
	return all
}()

// onLeaveForms has the operations that may be nested in on-leave.
var onLeaveForms = forms[cluster.Op]{
	"put":        valueForm(cluster.Put),
	"set":        valueForm(cluster.Set),
	"insert":     valueForm(cluster.Insert),
	"update":     valueForm(cluster.Update),
	"replace":    valueForm(cluster.Replace),
	"remove":     pathForm(cluster.Remove),
	"delete":     pathForm(cluster.Delete),
	"add":        valueForm(cluster.Add),
	"min":        valueForm(cluster.Min),
	"max":        valueForm(cluster.Max),
	"append":     valueForm(cluster.Append),
	"union":      listForm(cluster.Union),
	"difference": listForm(cluster.Difference),
	"remove-at":  argumentForm("index", fields.index, cluster.RemoveAt),
	"create":     valueForm(cluster.Create),
	"expire":     argumentForm("ttl", fields.ttl, cluster.Expire),
	"persist":    pathForm(cluster.Persist),
	"keep-while": argumentForm("keeper", fields.path, cluster.KeepWhile),
	"ephemeral":  argumentForm("ttl", fields.ttl, cluster.Ephemeral),
}

func pathForm[T any](make func(tree.Path) T) form[T] {
	return form[T]{read: func(clause fields, kind string) (made T, err error) {
		path, err := clause.path(kind)
		if err != nil {
			return made, err
		}
		return make(path), nil
	}}
}

func valueForm[T any](make func(tree.Path, any) T) form[T] {
	return argumentForm("value", fields.value, func(path tree.Path, value tree.Value) T { return make(path, value) })
}

func listForm[T any](make func(tree.Path, ...any) T) form[T] {
	return argumentForm("values", fields.elements, func(path tree.Path, elements []any) T { return make(path, elements...) })
}

// argumentForm returns the form of a kind that takes one argument besides its path.
func argumentForm[T, V any](name string, read func(fields, string) (V, error), make func(tree.Path, V) T) form[T] {
	return form[T]{required: name, read: func(clause fields, kind string) (made T, err error) {
		path, err := clause.path(kind)
		if err != nil {
			return made, err
		}
		taken, err := read(clause, name)
		if err != nil {
			return made, err
		}
		return make(path, taken), nil
	}}
}

func (f fields) index(name string) (int, error) {
	value, err := f.value(name)
	if err == nil && (value.Kind() != tree.Int || value.Int() < 0 || value.Int() > math.MaxInt32) {
		err = invalid("%s %.40s is not an integer from 0 to %d", name, value, math.MaxInt32)
	}
	return int(value.Int()), err
}

// readMatches parses "matches", the only kind that takes a query instead of a path.
func readMatches(clause fields, kind string) (cluster.Condition, error) {
	query, err := clause.query(kind, "path")
	if err != nil {
		return cluster.Condition{}, inField(kind, err)
	}
	result, err := clause.value("result")
	if err != nil {
		return cluster.Condition{}, err
	}
	return cluster.Matches(query, result), nil
}

// names returns every valid field name of a clause: the kinds, followed by their arguments.
func (f forms[T]) names() []string {
	names := slices.Sorted(maps.Keys(f))
	for _, kind := range names {
		for _, name := range append([]string{f[kind].required}, f[kind].optional...) {
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// read validates a clause and converts it to a condition or an operation.
func (f forms[T]) read(clause fields) (made T, err error) {
	names, kinds := make([]string, 0, 4), make([]string, 0, 1) // enough for a valid clause
	for name := range clause {
		names = append(names, name)
		if f[name].read != nil {
			kinds = append(kinds, name)
		}
	}
	slices.Sort(names)
	if len(kinds) == 0 {
		return made, invalid("expected one of the fields %q", slices.Sorted(maps.Keys(f)))
	} else if len(kinds) > 1 {
		return made, invalid("fields %q are in one object: use one object for each", slices.Sorted(slices.Values(kinds)))
	}
	kind, known := kinds[0], f[kinds[0]]
	for _, name := range names {
		if name != kind && name != known.required && !slices.Contains(known.optional, name) {
			return made, invalid("%s does not accept the field %q", kind, name)
		}
	}
	if known.required != "" && !clause.has(known.required) {
		return made, invalid("%s requires the field %q", kind, known.required)
	}
	return known.read(clause, kind)
}

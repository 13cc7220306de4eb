package requestparse

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// maxClauses is the maximum length of a list in a transaction. Package fsm has the same limit, but checks
// it only after the whole list is in memory, and a body can hold hundreds of thousands of clauses.
const maxClauses = 4096

// Transaction parses the body of a transaction. Any unrecognized input is an error, because ignoring
// a condition would allow the write that it was meant to prevent.
func Transaction(ctx context.Context, body []byte) (transaction cluster.Transaction, err error) {
	r, queryTokens := NewBodyReader(Span{Text: body, Body: body}), 0
	// A parsed query takes more memory than the body has reserved for its values.
	admitQuery := func(clause Fields) error {
		query := clause["matches"].Text
		queryTokens += CountTokens(query)
		if err := CheckQueryTokens(queryTokens); err != nil {
			return err
		}
		return account.JobOf(ctx).Reserve(ctx, account.Queries, QueryMemory(query))
	}
	err = r.KnownFields([]string{"if", "then", "else"}, func(name string) error {
		switch name {
		case "if":
			return ReadClauses(r, "condition", ConditionForms, admitQuery, &transaction.If)
		case "then":
			return ReadClauses(r, "operation", OperationForms, nil, &transaction.Then)
		}
		return ReadClauses(r, "else operation", OperationForms, nil, &transaction.Else)
	})
	if err == nil {
		err = r.End("object")
	}
	if err == nil && transaction.If == nil && transaction.Then == nil {
		err = Invalid(`neither "if" nor "then" is given`)
	}
	return transaction, err
}

// ReadClauses parses a list of clauses. It leaves *into non-nil, to distinguish an empty list from an
// absent one. As in package fsm, errors identify a clause by what and its 1-based position. admit, if not nil,
// may reject a clause before it is parsed.
func ReadClauses[T any](r BodyReader, what string, known Forms[T], admit func(Fields) error, into *[]T) error {
	*into = []T{}
	names, clause := known.names(), Fields{}
	return r.Array(func() error {
		if len(*into) == maxClauses {
			return fmt.Errorf("%w: more than %d %ss", cluster.ErrTooLarge, maxClauses, what)
		}
		err := r.fields(names, clause)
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

// A clause is the JSON object for one condition or operation of a transaction. One field names the kind,
// such as "set", and holds the path. Other fields, such as "value", hold the arguments.

// Form describes the fields of one kind of clause and how to parse it.
type Form[T any] struct {
	// Required and Optional name the required argument field and the optional ones. Either can be empty.
	Required string
	Optional []string
	// Read converts a clause of this kind to a condition or an operation.
	Read func(clause Fields, kind string) (T, error)
}

// Forms maps each kind that a list accepts to its form.
type Forms[T any] map[string]Form[T]

// ConditionForms has a form for each constructor of a cluster.Condition.
var ConditionForms = Forms[cluster.Condition]{
	"exists":          PathForm(cluster.Exists),
	"missing":         PathForm(cluster.Missing),
	"unmodified":      argumentForm("since", Fields.Revision, cluster.Unmodified),
	"item-unmodified": argumentForm("since", Fields.Revision, cluster.ItemUnmodified),
	"equals":          valueForm(cluster.Equals),
	"held":            argumentForm("token", Fields.Revision, cluster.Held),
	"matches":         {Required: "result", Optional: []string{"path"}, Read: readMatches},
}

// OperationForms has a form for each constructor of a cluster.Op.
var OperationForms = func() Forms[cluster.Op] {
	all := maps.Clone(OnLeaveForms)
	all["on-leave"] = argumentForm("make", Fields.onLeaveOps, func(path tree.Path, ops []cluster.Op) cluster.Op { return cluster.OnLeave(path, ops...) })
	all["delete-when-empty"] = PathForm(cluster.DeleteWhenEmpty)
	all["declare"], all["consume"] = declareForm(cluster.Declare), declareForm(cluster.Consume)
	return all
}()

// OnLeaveForms has the operations that may be nested in on-leave.
var OnLeaveForms = Forms[cluster.Op]{
	"put":        valueForm(cluster.Put),
	"set":        valueForm(cluster.Set),
	"insert":     valueForm(cluster.Insert),
	"update":     valueForm(cluster.Update),
	"replace":    valueForm(cluster.Replace),
	"remove":     PathForm(cluster.Remove),
	"delete":     PathForm(cluster.Delete),
	"add":        valueForm(cluster.Add),
	"min":        valueForm(cluster.Min),
	"max":        valueForm(cluster.Max),
	"append":     valueForm(cluster.Append),
	"union":      listForm(cluster.Union),
	"difference": listForm(cluster.Difference),
	"remove-at":  argumentForm("index", Fields.index, cluster.RemoveAt),
	"create":     valueForm(cluster.Create),
	"expire":     argumentForm("ttl", Fields.TTL, cluster.Expire),
	"persist":    PathForm(cluster.Persist),
	"keep-while": argumentForm("keeper", Fields.Path, cluster.KeepWhile),
	"ephemeral":  argumentForm("ttl", Fields.TTL, cluster.Ephemeral),
}

// PathForm returns the form of a clause that has only a path.
func PathForm[T any](make func(tree.Path) T) Form[T] {
	return Form[T]{Read: func(clause Fields, kind string) (made T, err error) {
		path, err := clause.Path(kind)
		if err != nil {
			return made, err
		}
		return make(path), nil
	}}
}

func valueForm[T any](make func(tree.Path, any) T) Form[T] {
	return argumentForm("value", Fields.Value, func(path tree.Path, value tree.Value) T { return make(path, value) })
}

func listForm[T any](make func(tree.Path, ...any) T) Form[T] {
	return argumentForm("values", Fields.elements, func(path tree.Path, elements []any) T { return make(path, elements...) })
}

// argumentForm returns the form of a kind that takes one argument besides its path.
func argumentForm[T, V any](name string, read func(Fields, string) (V, error), make func(tree.Path, V) T) Form[T] {
	return Form[T]{Required: name, Read: func(clause Fields, kind string) (made T, err error) {
		path, err := clause.Path(kind)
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

func (f Fields) index(name string) (int, error) {
	value, err := f.Value(name)
	if err == nil && (value.Kind() != tree.Int || value.Int() < 0 || value.Int() > math.MaxInt32) {
		err = Invalid("%s %.40s is not an integer from 0 to %d", name, value, math.MaxInt32)
	}
	return int(value.Int()), err
}

// readMatches parses "matches", the only kind that takes a query instead of a path.
func readMatches(clause Fields, kind string) (cluster.Condition, error) {
	query, err := clause.Query(kind, "path")
	if err != nil {
		return cluster.Condition{}, InField(kind, err)
	}
	result, err := clause.Value("result")
	if err != nil {
		return cluster.Condition{}, err
	}
	return cluster.Matches(query, result), nil
}

// names returns every valid field name of a clause: the kinds, followed by their arguments.
func (f Forms[T]) names() []string {
	names := slices.Sorted(maps.Keys(f))
	for _, kind := range names {
		for _, name := range append([]string{f[kind].Required}, f[kind].Optional...) {
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// read validates a clause and converts it to a condition or an operation.
func (f Forms[T]) read(clause Fields) (made T, err error) {
	names, kinds := make([]string, 0, 4), make([]string, 0, 1) // enough for a valid clause
	for name := range clause {
		names = append(names, name)
		if f[name].Read != nil {
			kinds = append(kinds, name)
		}
	}
	slices.Sort(names)
	if len(kinds) == 0 {
		return made, Invalid("expected one of the fields %q", slices.Sorted(maps.Keys(f)))
	} else if len(kinds) > 1 {
		return made, Invalid("fields %q are in one object: use one object for each", slices.Sorted(slices.Values(kinds)))
	}
	kind, known := kinds[0], f[kinds[0]]
	for _, name := range names {
		if name != kind && name != known.Required && !slices.Contains(known.Optional, name) {
			return made, Invalid("%s does not accept the field %q", kind, name)
		}
	}
	if known.Required != "" && !clause.Has(known.Required) {
		return made, Invalid("%s requires the field %q", kind, known.Required)
	}
	return known.Read(clause, kind)
}

// ClassNames has the name of each cluster.Class at its number.
var ClassNames = []string{
	cluster.ClassData: api.ClassData, cluster.ClassLive: api.ClassLive, cluster.ClassProgress: api.ClassProgress, cluster.ClassSequence: api.ClassSequence,
}

// declareForm returns the form of the operations "declare" and "consume".
func declareForm(declare func(cluster.Recipe) cluster.Op) Form[cluster.Op] {
	return Form[cluster.Op]{Required: "kind", Optional: []string{"class", "adopt"}, Read: func(clause Fields, name string) (cluster.Op, error) {
		r, err := readRecipe(clause, name)
		return declare(r), err
	}}
}

// readRecipe parses the recipe whose path is in the named field. The write validates the kind.
func readRecipe(clause Fields, name string) (r cluster.Recipe, err error) {
	r.Path, err = clause.Path(name)
	if err != nil {
		return r, err
	} else if len(r.Path) == 0 {
		return r, Invalid("%s: the root cannot be a recipe", name)
	}
	kind, err := clause.Value("kind")
	r.Kind = kind.Str()
	if err != nil || kind.Kind() != tree.String {
		return r, Invalid("kind %.40s is not a string", clause["kind"].Text)
	}
	if clause.Has("class") {
		text, _ := clause.Value("class")
		class := slices.Index(ClassNames, text.Str())
		if class < 0 {
			return r, Invalid("class %.40s is not one of %q", clause["class"].Text, ClassNames)
		}
		r.Class = cluster.Class(class)
	}
	if clause.Has("adopt") {
		adopt, err := clause.Value("adopt")
		if err != nil || adopt.Kind() != tree.Bool {
			return r, Invalid("adopt %.40s is neither true nor false", clause["adopt"].Text)
		} else if adopt.Bool() {
			r.Accepts = func(cluster.Existing) bool { return true }
		}
	}
	return r, nil
}

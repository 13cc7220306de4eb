package web

import (
	"maps"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// A clause is the JSON object for one condition or operation of a transaction. One field names the kind,
// such as "set", and holds the path. Other fields, such as "value", hold the arguments.

// form describes the fields of one kind of clause and how to parse it.
type form[T any] struct {
	// needs and may name the required and the optional argument field. Either can be empty.
	needs, may string
	// read converts a clause of this kind to a condition or an operation.
	read func(clause fields, kind string) (T, error)
}

// forms maps each kind that a list accepts to its form.
type forms[T any] map[string]form[T]

// conditionForms has a form for each constructor of a cluster.Condition.
var conditionForms = forms[cluster.Condition]{
	"exists":          bare(cluster.Exists),
	"missing":         bare(cluster.Missing),
	"unmodified":      numbered("since", cluster.Unmodified),
	"item-unmodified": numbered("since", cluster.ItemUnmodified),
	"equals":          valued(cluster.Equals),
	"held":            numbered("token", cluster.Held),
	"matches":         {needs: "result", may: "path", read: readMatches},
}

// operationForms has a form for each constructor of a cluster.Op.
var operationForms = func() forms[cluster.Op] {
	all := maps.Clone(leaveForms)
	all["on-leave"] = taking("make", fields.leave, func(path tree.Path, ops []cluster.Op) cluster.Op { return cluster.OnLeave(path, ops...) })
	all["delete-when-empty"] = bare(cluster.DeleteWhenEmpty)
	return all
}()

// leaveForms has the operations that may be nested in on-leave.
var leaveForms = forms[cluster.Op]{
	"set":        valued(cluster.Set),
	"insert":     valued(cluster.Insert),
	"update":     valued(cluster.Update),
	"replace":    valued(cluster.Replace),
	"remove":     bare(cluster.Remove),
	"delete":     bare(cluster.Delete),
	"add":        valued(cluster.Add),
	"min":        valued(cluster.Min),
	"max":        valued(cluster.Max),
	"append":     valued(cluster.Append),
	"union":      listed(cluster.Union),
	"difference": listed(cluster.Difference),
	"create":     valued(cluster.Create),
	"expire":     taking("ttl", fields.ttl, cluster.Expire),
	"persist":    bare(cluster.Persist),
	"keep-while": taking("keeper", fields.path, cluster.KeepWhile),
	"ephemeral":  taking("ttl", fields.ttl, cluster.Ephemeral),
}

// bare returns the form of a kind that takes only a path.
func bare[T any](make func(tree.Path) T) form[T] {
	return form[T]{read: func(clause fields, kind string) (made T, err error) {
		path, err := clause.path(kind)
		if err != nil {
			return made, err
		}
		return make(path), nil
	}}
}

// valued returns the form of a kind that takes a value.
func valued[T any](make func(tree.Path, any) T) form[T] {
	return taking("value", fields.value, func(path tree.Path, value tree.Value) T { return make(path, value) })
}

// numbered returns the form of a kind that takes a revision in the named field.
func numbered[T any](name string, make func(tree.Path, uint64) T) form[T] {
	return taking(name, fields.revision, make)
}

// listed returns the form of a kind that takes a list of values.
func listed[T any](make func(tree.Path, ...any) T) form[T] {
	return taking("values", fields.elements, func(path tree.Path, elements []any) T { return make(path, elements...) })
}

// taking returns the form of a kind that takes one argument besides its path.
func taking[T, V any](name string, read func(fields, string) (V, error), make func(tree.Path, V) T) form[T] {
	return form[T]{needs: name, read: func(clause fields, kind string) (made T, err error) {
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

// readMatches parses "matches", the only kind that takes a query instead of a path.
func readMatches(clause fields, kind string) (cluster.Condition, error) {
	query, err := clause.query(kind, "path")
	if err != nil {
		return cluster.Condition{}, within(kind, err)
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
		for _, name := range []string{f[kind].needs, f[kind].may} {
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

// read validates a clause and converts it to a condition or an operation.
func (f forms[T]) read(clause fields) (made T, err error) {
	kind, err := f.kindOf(clause)
	if err != nil {
		return made, err
	}
	known := f[kind]
	for _, name := range slices.Sorted(maps.Keys(clause)) {
		if name != kind && name != known.needs && name != known.may {
			return made, invalid("%s does not accept the field %q", kind, name)
		}
	}
	if known.needs != "" && !clause.has(known.needs) {
		return made, invalid("%s requires the field %q", kind, known.needs)
	}
	return known.read(clause, kind)
}

// kindOf returns the kind of a clause, which must name exactly one.
func (f forms[T]) kindOf(clause fields) (string, error) {
	var kinds []string
	for _, name := range slices.Sorted(maps.Keys(clause)) {
		if _, ok := f[name]; ok {
			kinds = append(kinds, name)
		}
	}
	switch len(kinds) {
	case 0:
		return "", invalid("expected one of the fields %q", slices.Sorted(maps.Keys(f)))
	case 1:
		return kinds[0], nil
	}
	return "", invalid("fields %q are in one object: use one object for each", kinds)
}

package model

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strconv"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// ErrUnknown is matched by the error for a request whose result the model cannot compute.
var ErrUnknown = errors.New("unknown to the model")

// Effect maps each item that a write touches to its new value.
type Effect map[string]Value

// Refusal is the rejection of a request, with the HTTP API's code.
type Refusal struct {
	// Code is empty if the request is accepted.
	Code     string
	Revision uint64
}

// Effect returns what a write would change, or why it would be rejected. The error matches
// ErrUnknown if the model cannot tell.
func (t *Tree) Effect(request history.Request) (Effect, Refusal, error) {
	effect, refusal, _, err := t.Decide(request)
	return effect, refusal, err
}

// Decide is like Effect, and also returns the result of each operation of a transaction.
func (t *Tree) Decide(request history.Request) (Effect, Refusal, []any, error) {
	conditions, operations, err := clauses(request)
	if err != nil {
		return nil, Refusal{}, nil, err
	}
	if refusal, err := t.depends(request); err != nil || refusal.Code != "" {
		return nil, refusal, nil, err
	}
	for _, clause := range conditions {
		if refusal, err := t.condition(clause); err != nil || refusal.Code != "" {
			return nil, refusal, nil, err
		}
	}
	effect, results := Effect{}, []any{}
	for _, clause := range operations {
		result, refusal, err := t.operation(effect, clause)
		if err != nil || refusal.Code != "" {
			return nil, refusal, nil, err
		}
		results = append(results, result)
	}
	return effect, Refusal{}, results, nil
}

// clauses converts a write to an equivalent transaction.
func clauses(request history.Request) (conditions, operations []history.Clause, err error) {
	switch request.Function {
	case history.Transact:
		return request.If, request.Then, nil
	case history.Insert, history.Update, history.Put, history.Remove:
	default:
		return nil, nil, fmt.Errorf("%w: %s", ErrUnknown, request.Function)
	}
	if request.IfMatch > 0 {
		conditions = []history.Clause{{Function: history.Unmodified, Item: request.Item, Since: request.IfMatch}}
	}
	value := json.RawMessage(strconv.FormatInt(request.Number, 10))
	if request.Field != "" {
		value = fmt.Appendf(nil, "{%q:%s}", request.Field, value)
	}
	return conditions, []history.Clause{{Function: request.Function, Item: request.Item, Value: value}}, nil
}

// depends rejects a write whose owner is missing, or whose fencing token is not that of the lock.
func (t *Tree) depends(request history.Request) (Refusal, error) {
	if request.While != "" && !t.Has(request.While) {
		return Refusal{history.NotFound, t.Revision}, nil
	}
	if request.Held == "" {
		return Refusal{}, nil
	}
	switch lock := t.find(keysOf(request.Held)); {
	case lock == nil:
		return Refusal{history.NotFound, t.Revision}, nil
	case lock.created == 0:
		return Refusal{}, fmt.Errorf("%w: the creation revision of %s", ErrUnknown, request.Held)
	case lock.created != request.Token:
		return Refusal{history.Conflict, lock.created}, nil
	}
	return Refusal{}, nil
}

// condition returns the rejection for a condition that does not hold. It names the newest change at
// or under the item, if there is one.
func (t *Tree) condition(c history.Clause) (Refusal, error) {
	v, modified := t.Get(c.Item)
	code := ""
	switch c.Function {
	case history.Missing:
		if v.Is {
			code = history.Exists
		}
	case history.Unmodified:
		switch {
		case !v.Is:
			code = history.NotFound
		case modified > c.Since:
			code = history.Conflict
		case modified == 0 && c.Since < t.base:
			return Refusal{}, fmt.Errorf("%w: whether %s has changed since %d", ErrUnknown, c.Item, c.Since)
		}
	case history.Matches:
		holds, err := t.matches(c)
		if err != nil {
			return Refusal{}, err
		}
		if !holds {
			code = history.Conflict
		}
	default:
		return Refusal{}, fmt.Errorf("%w: condition %s", ErrUnknown, c.Function)
	}
	return Refusal{code, cmp.Or(modified, t.Revision)}, nil
}

// operation adds an operation to effect and returns its result. A get, which the HTTP API lacks,
// returns the current value.
func (t *Tree) operation(effect Effect, c history.Clause) (any, Refusal, error) {
	old, touched := effect[c.Item]
	if !touched {
		old, _ = t.Get(c.Item)
	}
	switch {
	case c.Function == history.Get:
		return old.JSON, Refusal{}, nil
	case c.Function == history.Insert && old.Is:
		return nil, Refusal{history.Exists, t.Revision}, nil
	case (c.Function == history.Update || c.Function == history.Remove) && !old.Is:
		return nil, Refusal{history.NotFound, t.Revision}, nil
	case c.Function == history.Remove:
		effect[c.Item] = Value{}
		return nil, Refusal{}, nil
	}
	value, err := parse(c.Value)
	if err != nil {
		return nil, Refusal{}, err
	}
	now, result, err := change(c.Function, old, value)
	effect[c.Item] = Value{now, true}
	return result, Refusal{}, err
}

// change returns the new value and the result of an operation.
func change(function history.Function, old Value, value any) (now, result any, err error) {
	switch function {
	case history.Insert, history.Update, history.Put, history.Set:
		return merge(old, value), nil, nil
	case history.Append:
		list, _ := old.JSON.([]any)
		return append(list[:len(list):len(list)], value), json.Number(strconv.Itoa(len(list))), nil
	case history.Add:
		sum, err := add(old.JSON, value)
		return sum, sum, err
	}
	return nil, nil, fmt.Errorf("%w: operation %s", ErrUnknown, function)
}

// merge merges value into old. Objects merge by member, and other values replace.
func merge(old Value, value any) any {
	members, ok := value.(map[string]any)
	before, had := old.JSON.(map[string]any)
	if !ok || !had {
		return value
	}
	merged := maps.Clone(before)
	for key, member := range members {
		was, is := before[key]
		merged[key] = merge(Value{was, is}, member)
	}
	return merged
}

// integer converts a value to an integer. nil counts as 0.
func integer(v any) (int64, error) {
	switch v := v.(type) {
	case nil:
		return 0, nil
	case json.Number:
		return v.Int64()
	}
	return 0, fmt.Errorf("%w: %v, want an integer", ErrUnknown, v)
}

// add returns the sum of two integers.
func add(old, value any) (any, error) {
	a, err := integer(old)
	b, errB := integer(value)
	return json.Number(strconv.FormatInt(a+b, 10)), errors.Join(err, errB)
}

// query is the only query that the model knows: a count of the children that match conditions, up
// to a limit.
type query struct {
	Form  string                     `json:"_"`
	Where map[string]json.RawMessage `json:"where"`
	Limit int                        `json:"limit"`
}

// matches evaluates a "matches" condition.
func (t *Tree) matches(c history.Clause) (bool, error) {
	var q query
	if err := json.Unmarshal(c.Query, &q); err != nil || q.Form != "$count" {
		return false, fmt.Errorf("%w: query %s", ErrUnknown, c.Query)
	}
	at := t.find(keysOf(c.Item))
	if at == nil {
		return false, nil
	}
	count := 0
	for key, child := range at.children {
		chosen, err := q.chooses(key, child)
		if err != nil {
			return false, err
		}
		if chosen {
			count++
		}
	}
	if q.Limit > 0 {
		count = min(count, q.Limit)
	}
	return string(c.Result) == strconv.Itoa(count), nil
}

// chooses reports whether a child matches all conditions.
func (q query) chooses(key string, child *node) (bool, error) {
	for field, condition := range q.Where {
		wanted, err := parse(condition)
		if err != nil {
			return false, err
		}
		has := any(key)
		if field != "$key" {
			has = child.children[field].value()
		}
		if holds, err := compare(has, wanted); err != nil || !holds {
			return false, err
		}
	}
	return true, nil
}

// compare reports whether has equals wanted, or satisfies its operators.
func compare(has, wanted any) (bool, error) {
	operators, ok := wanted.(map[string]any)
	if !ok {
		return reflect.DeepEqual(has, wanted), nil
	}
	for operator, operand := range operators {
		holds, err := operate(operator, has, operand)
		if err != nil || !holds {
			return false, err
		}
	}
	return true, nil
}

func operate(operator string, has, operand any) (bool, error) {
	switch operator {
	case "!=":
		return !reflect.DeepEqual(has, operand), nil
	case ">=":
		a, err := integer(has)
		if err != nil {
			return false, err
		}
		b, err := integer(operand)
		return a >= b, err
	}
	return false, fmt.Errorf("%w: operator %s", ErrUnknown, operator)
}

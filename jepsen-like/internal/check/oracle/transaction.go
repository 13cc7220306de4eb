package oracle

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"time"
)

// The error codes that the state decides.
const (
	NotFound  = "not_found"
	Exists    = "exists"
	Conflict  = "conflict"
	WrongKind = "wrong_kind"
	TooLarge  = "too_large"
	OverQuota = "quota"
)

// Clause is a condition or an operation.
type Clause struct {
	// Kind is its name in the HTTP API, or "quota".
	Kind string `json:"kind"`
	// Path is empty in a lifetime operation on the item that was written last.
	Path     Path          `json:"path,omitempty"`
	Value    Value         `json:"value,omitzero"`
	Revision uint64        `json:"revision,omitempty"`
	Shape    *Shape        `json:"shape,omitempty"`
	TTL      time.Duration `json:"ttl,omitempty"`
	Keeper   Path          `json:"keeper,omitempty"`
	Leave    []Clause      `json:"leave,omitempty"`
	Quota    Usage         `json:"quota,omitzero"`
	// Pattern says that the last key of a quota's path matches any key.
	Pattern bool `json:"pattern,omitempty"`
}

// Transaction is a conditional write.
type Transaction struct {
	If      []Clause `json:"if,omitempty"`
	Then    []Clause `json:"then,omitempty"`
	Else    []Clause `json:"else,omitempty"`
	HasElse bool     `json:"has_else,omitempty"`
	// BelowLevel9 selects the rules below feature level 9: a put turns a leaf on its path into an object, an item in
	// an array can get a lifetime, and a missing item drops all on-leave operations.
	BelowLevel9 bool `json:"-"`
}

// State is the replicated state at one revision. The zero State is empty.
type State struct {
	root      *Item
	lastID    int
	lifetimes map[int]lifetime // by item id
	quotas    map[string]Clause
}

// Get returns the item at a path, or nil.
func (s State) Get(path Path) *Item { return s.root.Get(path) }

// Items returns the state without its lifetimes and quotas.
func (s State) Items() State { return State{root: s.root, lastID: s.lastID} }

// Outcome is what a transaction or an expiry must do.
type Outcome struct {
	// State is the state afterwards, and Changed says that it takes a revision.
	State   State
	Changed bool
	// Code is the error code, empty on success. Path is that of the failed clause,
	// and Newest the revision that a failed condition found there, or 0.
	Code   string
	Path   Path
	Newest uint64
	// Else and Results are the fields of a successful response.
	Else    bool
	Results []any
	// Reasons and Expelled are what a watch reports.
	Reasons  []string
	Expelled []Expelled
}

// draft is a state under modification.
type draft struct {
	editor
	root      *Item
	lifetimes map[int]lifetime
	quotas    map[string]Clause
	// created counts the create operations, and written is the path of the last operation.
	created     int
	written     Path
	belowLevel9 bool
}

func (s State) draft(revision uint64) *draft {
	d := &draft{editor: editor{revision, s.lastID}, root: s.root, lifetimes: map[int]lifetime{}, quotas: map[string]Clause{}}
	maps.Copy(d.lifetimes, s.lifetimes)
	maps.Copy(d.quotas, s.quotas)
	return d
}

// Apply returns the outcome of a valid transaction. revision is the one that the
// transaction takes if it changes the tree.
func (s State) Apply(t Transaction, revision uint64) Outcome {
	outcome, operations := Outcome{Results: []any{}}, t.Then
	for _, condition := range t.If {
		code := s.decide(condition, revision)
		if code == "" {
			continue
		}
		if t.HasElse {
			outcome.Else, operations = true, t.Else
			break
		}
		failed := Outcome{State: s, Code: code, Path: condition.Path}
		if item := s.Get(condition.Path); item != nil {
			failed.Newest = item.Newest
		}
		return failed
	}
	d := s.draft(revision)
	d.belowLevel9 = t.BelowLevel9
	for _, operation := range operations {
		result, code := d.operate(operation)
		if code != "" {
			return Outcome{State: s, Code: code, Path: operation.Path}
		}
		outcome.Results = append(outcome.Results, result)
	}
	if d.overQuota(s, operations) {
		return Outcome{State: s, Code: OverQuota}
	}
	outcome.Reasons = []string{"write"}
	if len(operations) > 1 {
		outcome.Reasons = []string{"transaction"}
	}
	return d.finish(s, outcome)
}

// decide returns the error code of a condition, empty if the condition holds.
func (s State) decide(c Clause, revision uint64) string {
	item, holds := s.Get(c.Path), true
	switch {
	case c.Kind == "missing" && item != nil:
		return Exists
	case c.Kind == "missing":
	case c.Kind == "matches":
		result, exists := s.Eval(Query{c.Path, c.Shape})
		holds = exists && Equal(result, c.Value.V)
	case item == nil:
		return NotFound
	case c.Kind == "unmodified":
		holds = item.Newest <= c.Revision && c.Revision < revision
	case c.Kind == "item-unmodified":
		holds = item.Modified <= c.Revision && c.Revision < revision
	case c.Kind == "held":
		holds = item.Created == c.Revision
	case c.Kind == "equals":
		holds = equivalent(item, c.Value.V)
	}
	if !holds {
		return Conflict
	}
	return ""
}

// concreteQuotas returns the quotas of paths, and one for each other match of a pattern. Patterns
// do not reject a write that only removes, although it may move a large element of an array.
func (d *draft) concreteQuotas(operations []Clause) (quotas []Clause) {
	adds := slices.ContainsFunc(operations, func(o Clause) bool {
		return slices.Contains([]string{"set", "insert", "update", "replace", "put", "create", "add", "min", "max", "append", "union"}, o.Kind)
	})
	for _, q := range d.quotas {
		if !q.Pattern {
			quotas = append(quotas, q)
			continue
		}
		parent := q.Path[:len(q.Path)-1]
		for _, key := range d.root.Get(parent).Keys() {
			path := parent.Child(key)
			own := d.quotas[path.String()]
			if adds && own.Quota == (Usage{}) {
				quotas = append(quotas, Clause{Path: path, Quota: q.Quota})
			}
		}
	}
	return quotas
}

// QuotaTarget returns the path or the pattern of a quota as text.
func (c Clause) QuotaTarget() string {
	if c.Pattern {
		return c.Path[:len(c.Path)-1].String() + ".*"
	}
	return c.Path.String()
}

// overQuota reports whether a usage has grown and is above its limit.
func (d *draft) overQuota(before State, operations []Clause) bool {
	over := func(now, was, limit int) bool { return limit > 0 && now > limit && now > was }
	for _, q := range d.concreteQuotas(operations) {
		key := q.Path[len(q.Path)-1]
		now, was := d.root.Get(q.Path).Usage(key), before.Get(q.Path).Usage(key)
		if over(now.Items, was.Items, q.Quota.Items) || over(now.Bytes, was.Bytes, q.Quota.Bytes) || over(now.Children, was.Children, q.Quota.Children) {
			return true
		}
	}
	return false
}

func (d *draft) set(path Path, v any, replace bool) {
	d.root = d.at(d.root, path, func(old *Item) *Item { return d.write(old, v, replace) })
}

func (d *draft) remove(path Path) { d.root = d.at(d.root, path, func(*Item) *Item { return nil }) }

// operate applies one operation, and returns its result or its error code.
func (d *draft) operate(o Clause) (result any, code string) {
	if len(o.Path) == 0 {
		o.Path = d.written
	}
	d.written = o.Path
	item := d.root.Get(o.Path)
	switch {
	case o.Kind == "insert" && item != nil:
		return nil, Exists
	case item == nil && slices.Contains([]string{"update", "replace", "remove", "remove-at"}, o.Kind):
		return nil, NotFound
	case d.destroysLeaf(o):
		return nil, WrongKind
	}
	switch o.Kind {
	case "set", "insert", "update":
		d.set(o.Path, o.Value.V, false)
	case "put", "replace":
		d.set(o.Path, o.Value.V, true)
	case "remove", "delete":
		d.remove(o.Path)
	case "add", "min", "max":
		if result, code = d.arithmetic(o, item); code == "" {
			d.set(o.Path, result, false)
		}
	case "append", "union", "difference":
		return d.operateOnArray(o, item)
	case "remove-at":
		return nil, d.removeAt(o, item)
	case "create":
		key := fmt.Sprintf("%016d-%04d", d.revision, d.created)
		d.created++
		d.written = o.Path.Child(key)
		d.set(d.written, o.Value.V, false)
		return key, ""
	case "quota":
		d.quotas[o.QuotaTarget()] = o
	default:
		return nil, d.setLifetime(o, item)
	}
	return result, code
}

// destroysLeaf reports whether an operation other than set would create an item
// below a leaf other than null.
func (d *draft) destroysLeaf(o Clause) bool {
	for n := range o.Path {
		if holdsValue(d.root.Get(o.Path[:n])) {
			return slices.Contains([]string{"insert", "create", "add", "min", "max", "append", "union"}, o.Kind) || o.Kind == "put" && !d.belowLevel9
		}
	}
	return o.Kind == "create" && holdsValue(d.root.Get(o.Path))
}

// holdsValue reports whether item is a leaf other than null.
func holdsValue(item *Item) bool { return item.IsLeaf() && item.leaf != nil }

// arithmetic returns the result of add, min or max.
func (d *draft) arithmetic(o Clause, item *Item) (result any, code string) {
	if item == nil || item.IsLeaf() && item.leaf == nil {
		return o.Value.V, ""
	}
	operand := o.Value.V
	whole, isInt := operand.(int64)
	switch present := item.leaf.(type) {
	case int64:
		if !isInt {
			return d.integerWithFloat(o.Kind, present, operand.(float64))
		}
		if sum := new(big.Int).Add(big.NewInt(present), big.NewInt(whole)); o.Kind == "add" && !sum.IsInt64() {
			return nil, TooLarge
		}
		result = present + whole
	case float64:
		if isInt {
			operand = float64(whole)
		}
		if o.Kind == "add" && math.IsInf(present+operand.(float64), 0) {
			return nil, TooLarge
		}
		result = present + operand.(float64)
	default:
		return nil, WrongKind
	}
	switch {
	case o.Kind == "add":
		return result, ""
	case (compare(operand, item.leaf) < 0) == (o.Kind == "min"):
		return operand, ""
	}
	return item.leaf, ""
}

// integerWithFloat is arithmetic for an integer item and a float operand.
func (d *draft) integerWithFloat(kind string, present int64, operand float64) (result any, code string) {
	by, converted := compare(operand, present), float64(present)
	switch {
	case kind == "min" && by < 0, kind == "max" && by > 0:
		return operand, ""
	case kind != "add":
		return present, ""
	case compare(converted, present) != 0 && strconv.FormatFloat(converted, 'f', -1, 64) != fmt.Sprint(present):
		return nil, WrongKind
	}
	return converted + operand, ""
}

// operateOnArray applies append, union or difference.
func (d *draft) operateOnArray(o Clause, item *Item) (result any, code string) {
	if item.IsLeaf() && item.leaf == nil {
		item = nil
	}
	switch {
	case item.IsArray(), item.isArrayWithAnyGaps():
	case item != nil:
		return nil, WrongKind
	case o.Kind == "difference":
		return nil, ""
	default:
		d.set(o.Path, []any{}, true)
	}
	push := func(v any) int64 {
		next := 0
		if keys := d.root.Get(o.Path).Keys(); len(keys) > 0 {
			last, _ := strconv.Atoi(keys[len(keys)-1])
			next = last + 1
		}
		d.set(o.Path.Child(strconv.Itoa(next)), v, false)
		return int64(next)
	}
	switch o.Kind {
	case "append":
		return push(o.Value.V), ""
	case "union":
		for _, v := range o.Value.V.([]any) {
			if !slices.ContainsFunc(d.root.Get(o.Path).elements(), func(e *Item) bool { return equivalent(e, v) }) {
				push(v)
			}
		}
	case "difference":
		kept := slices.DeleteFunc(item.elements(), func(e *Item) bool {
			return slices.ContainsFunc(o.Value.V.([]any), func(v any) bool { return equivalent(e, v) })
		})
		if len(kept) < len(item.children) {
			d.set(o.Path, valuesOf(kept), true)
		}
	}
	return nil, ""
}

// removeAt applies remove-at to an existing item. The value of the clause is the index.
func (d *draft) removeAt(o Clause, item *Item) (code string) {
	if item.IsLeaf() && item.leaf == nil {
		return NotFound
	}
	if !item.isArrayWithAnyGaps() {
		return WrongKind
	}
	elements, index := valuesOf(item.elements()), int(o.Value.V.(int64))
	if index >= len(elements) {
		return NotFound
	}
	d.set(o.Path, slices.Delete(elements, index, index+1), true)
	return ""
}

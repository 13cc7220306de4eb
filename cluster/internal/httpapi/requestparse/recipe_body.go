package requestparse

import (
	"cmp"
	"math"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// RecipeBody is the body of a request that writes to a recipe. Its methods return zero for an absent or invalid field, and
// keep the first error in Err.
type RecipeBody struct {
	Fields
	// Recipe is the field "path".
	Recipe tree.Path
	Err    error
}

// Note keeps err, unless b has an error already.
func (b *RecipeBody) Note(err error) { b.Err = cmp.Or(b.Err, InField("body", err)) }

// Expect records that a field is not what it should be, unless it is absent or ok is true.
func (b *RecipeBody) Expect(ok bool, name, want string) {
	if !ok && b.Has(name) {
		b.Note(Invalid("%s %.40s is not %s", name, b.Fields[name].Text, want))
	}
}

// Parsed returns the named field as any JSON value.
func (b *RecipeBody) Parsed(name string) tree.Value {
	if !b.Has(name) {
		return tree.NullValue()
	}
	value, err := b.Value(name)
	b.Note(err)
	return value
}

// ItemPath returns the named field as a path below the root.
func (b *RecipeBody) ItemPath(name string) tree.Path {
	if !b.Has(name) {
		return nil
	}
	path, err := b.Path(name)
	b.Note(err)
	b.Expect(len(path) > 0, name, "a path below the root")
	return path
}

// Text returns the named field as a string.
func (b *RecipeBody) Text(name string) string {
	value := b.Parsed(name)
	b.Expect(value.Kind() == tree.String, name, "a string")
	return value.Str()
}

// Flag returns the named field as a boolean.
func (b *RecipeBody) Flag(name string) bool {
	value := b.Parsed(name)
	b.Expect(value.Kind() == tree.Bool, name, "true or false")
	return value.Bool()
}

// Count returns the named field as a positive integer.
func (b *RecipeBody) Count(name string) int {
	value := b.Parsed(name)
	b.Expect(value.Kind() == tree.Int && value.Int() > 0, name, "an integer above 0")
	return int(min(value.Int(), math.MaxInt))
}

// Token returns the field "token", a fencing token.
func (b *RecipeBody) Token() uint64 {
	token, err := b.Revision("token")
	b.Expect(err == nil, "token", "a fencing token (a non-negative integer)")
	return token
}

// Duration returns the named field as a duration that is not negative.
func (b *RecipeBody) Duration(name string) time.Duration {
	d, err := api.ParseDuration(b.Parsed(name).Str())
	b.Expect(err == nil, name, `a duration string, such as "30s"`)
	if d < 0 {
		b.Note(Invalid("%s %.40s must not be negative", name, b.Fields[name].Text))
	}
	return d
}

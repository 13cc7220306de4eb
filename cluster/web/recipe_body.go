package web

import (
	"cmp"
	"context"
	"math"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// recipeBody is the body of a request that writes to a recipe. Its methods return zero for an absent or invalid field, and
// keep the first error in err.
type recipeBody struct {
	fields
	// recipe is the field "path".
	recipe tree.Path
	err    error
}

// readRecipeBody reads a body that has the field "path" in addition to the given ones, and checks that the caller may
// write there.
func (c *call) readRecipeBody(ctx context.Context, required []string, optional ...string) (*recipeBody, error) {
	read, err := c.readUnconditional(ctx, append([]string{"path"}, required...), optional...)
	if err != nil {
		return nil, err
	}
	b := &recipeBody{fields: read}
	if b.recipe = b.itemPath("path"); b.err != nil {
		return nil, b.err
	}
	return b, c.require(Write, b.recipe)
}

func (b *recipeBody) note(err error) { b.err = cmp.Or(b.err, inField("body", err)) }

// expect records that a field is not what it should be, unless it is absent or ok is true.
func (b *recipeBody) expect(ok bool, name, want string) {
	if !ok && b.has(name) {
		b.note(invalid("%s %.40s is not %s", name, b.fields[name].text, want))
	}
}

func (b *recipeBody) parsed(name string) tree.Value {
	if !b.has(name) {
		return tree.NullValue()
	}
	value, err := b.value(name)
	b.note(err)
	return value
}

func (b *recipeBody) itemPath(name string) tree.Path {
	if !b.has(name) {
		return nil
	}
	path, err := b.path(name)
	b.note(err)
	b.expect(len(path) > 0, name, "a path below the root")
	return path
}

func (b *recipeBody) text(name string) string {
	value := b.parsed(name)
	b.expect(value.Kind() == tree.String, name, "a string")
	return value.Str()
}

func (b *recipeBody) flag(name string) bool {
	value := b.parsed(name)
	b.expect(value.Kind() == tree.Bool, name, "true or false")
	return value.Bool()
}

func (b *recipeBody) count(name string) int {
	value := b.parsed(name)
	b.expect(value.Kind() == tree.Int && value.Int() > 0, name, "an integer above 0")
	return int(min(value.Int(), math.MaxInt))
}

func (b *recipeBody) token() uint64 {
	token, err := b.revision("token")
	b.expect(err == nil, "token", "a fencing token (a non-negative integer)")
	return token
}

func (b *recipeBody) duration(name string) time.Duration {
	d, err := api.ParseDuration(b.parsed(name).Str())
	b.expect(err == nil, name, `a duration string, such as "30s"`)
	if d < 0 {
		b.note(invalid("%s %.40s must not be negative", name, b.fields[name].text))
	}
	return d
}

package general

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/oracle"
)

// generator draws the requests of one episode. Its profile is a small random part
// of all keys, values and operations, so that they collide often.
type generator struct {
	*rand.Rand
	root       oracle.Path
	keys       []string
	leaves     []any
	operations []string
	links      bool
	lifetimes  bool
	quotas     bool
	// level is the feature level that a node reported when the episode began.
	level uint64
	// width is the initial number of children of the wide item, or 0 if there is none.
	width int
	// serial makes values and keys unique within the episode.
	serial int64
}

// The children of an episode's root.
const (
	// dataKey holds what the random operations write.
	dataKey = "d"
	// markKey holds a serial number that makes a write a change.
	markKey = "mark"
	// leftKey holds what on-leave operations write.
	leftKey = "left"
)

// deepWidth is enough children for a B-tree of three levels.
const deepWidth = 4200

var (
	// The witness joins keys with slashes, so "x/y" must not also be a path of two keys.
	oddKeys = []string{
		"0", "1", "2", "9", "10", "01", "-1", "1a", "99999999999999999999", "", "x.y", "a b", "é", "x/y", "~1", `q"\`, "$k", "limit", "A", "😀", "\x7f\n", "a=b",
		"longer-key-1", "longer-key-2", "longer-key", "[",
	}
	plainLeaves = []any{int64(0), int64(1), int64(2), int64(3), "a", "ab"}
	oddLeaves   = []any{
		nil, true, false, int64(-1), int64(-129), int64(127), int64(128), int64(1<<53 + 1), int64(math.MaxInt64), int64(math.MaxInt64 - 1), int64(math.MinInt64),
		0.0, 1.0, 2.0, 0.5, 1.5, -0.5, -1.0, 1e-6, 1e-7, 1e21, 1e20, float64(1 << 53), float64(1 << 63), -float64(1 << 63), -1e30, math.MaxFloat64,
		"", "b", "B", "1", "é😀\uffff", "\"\\/\b\f\n\r\t\x00\x1f \x7f", "<&>\u2028", strings.Repeat("x", 256), strings.Repeat("y", 257),
		oracle.Bytes(""), oracle.Bytes("a"), oracle.Bytes("ab"), oracle.Bytes("\xff\xfe\x00"),
	}
	allOperations = []string{
		"put", "set", "insert", "update", "replace", "remove", "delete", "add", "min", "max", "append", "union", "difference", "remove-at", "create",
	}
)

func newGenerator(random *rand.Rand, episode string) *generator {
	g := &generator{Rand: random, root: rootOf(episode)}
	g.keys = slices.Concat([]string{"a", "b", "c"}, sample(g, oddKeys, g.IntN(4)))
	g.leaves = slices.Concat(sample(g, plainLeaves, 4), sample(g, oddLeaves, g.IntN(9)))
	g.operations = append(sample(g, allOperations, 4+g.IntN(11)), "set", "set", "delete")
	g.lifetimes, g.quotas = g.oneIn(3), g.oneIn(6)
	switch {
	case g.oneIn(60):
		g.width = deepWidth
	case g.oneIn(6):
		g.width = pick(g, 10, 30, 62, 64, 130, 200)
	default:
		g.links = g.oneIn(3)
	}
	return g
}

// fork returns a generator with the same profile for another goroutine.
func (g *generator) fork() *generator {
	other := *g
	other.Rand = rand.New(rand.NewPCG(g.Uint64(), g.Uint64()))
	return &other
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

// sample draws n different elements.
func sample[T any](g *generator, from []T, n int) []T {
	return mapped(g.Perm(len(from))[:n], func(i int) T { return from[i] })
}

// several draws from least to most values.
func several[T any](g *generator, least, most int, draw func() T) []T {
	list := make([]T, least+g.IntN(most-least+1))
	for i := range list {
		list[i] = draw()
	}
	return list
}

func (g *generator) key() string { return pick(g, g.keys...) }

func (g *generator) data() oracle.Path { return g.root.Child(dataKey) }

func (g *generator) next() int64 {
	g.serial++
	return g.serial
}

func (g *generator) leaf() any {
	if g.links && g.oneIn(4) {
		return oracle.Link(g.data().Child(several(g, pick(g, 0, 1, 1, 1), 2, g.key)...).String())
	}
	return pick(g, g.leaves...)
}

// value draws a value of at most so many levels of arrays and objects.
func (g *generator) value(depth int) any {
	switch {
	case depth == 0 || g.oneIn(3):
		return g.leaf()
	case g.oneIn(3):
		return several(g, 0, 4, func() any { return g.value(g.IntN(depth)) })
	}
	return g.object(depth, 0, 3)
}

func (g *generator) object(depth, least, most int) map[string]any {
	object := map[string]any{}
	for _, key := range several(g, least, most, g.key) {
		object[key] = g.value(depth - 1)
	}
	return object
}

// variant returns a value that is equal to v, or differs in one place.
func (g *generator) variant(v any) any {
	switch v := v.(type) {
	case map[string]any:
		keys := oracle.SortedKeys(v)
		switch key := pick(g, append(keys, g.key())...); g.IntN(5) {
		case 0:
			delete(v, key)
		case 1:
			moved := v[key]
			delete(v, key)
			v[g.key()] = moved
		default:
			v[key] = g.variant(v[key])
		}
		return v
	case []any:
		return g.arrayVariant(v)
	case int64:
		return pick[any](g, float64(v), v^1, v, g.leaf())
	case string:
		return pick[any](g, oracle.Bytes(v), v+"a", v, g.leaf())
	}
	return g.value(g.IntN(2))
}

func (g *generator) arrayVariant(v []any) any {
	at := g.IntN(len(v) + 1)
	switch {
	case g.oneIn(4):
		object := map[string]any{}
		for i, element := range v {
			object[fmt.Sprint(i)] = element
		}
		return object
	case at == len(v) || g.oneIn(4):
		return slices.Insert(v, at, g.leaf())
	case g.oneIn(3):
		return slices.Delete(v, at, at+1)
	}
	v[at] = g.variant(v[at])
	return v
}

// existing draws the path of an item of the data, if there is any.
func (g *generator) existing(s oracle.State) oracle.Path {
	path := g.data()
	for stop := 12; !g.oneIn(stop); stop = 3 {
		keys := s.Get(path).Keys()
		if len(keys) == 0 {
			break
		}
		path = path.Child(pick(g, keys...))
	}
	return path
}

// maxDepth keeps the paths of an episode short.
const maxDepth = 7

// path draws the path of an item that may or may not exist.
func (g *generator) path(s oracle.State) oracle.Path {
	path := g.existing(s)
	if g.oneIn(2) {
		return path
	}
	if len(path) > len(g.data()) && !g.oneIn(4) {
		path = path[:len(path)-1]
	}
	if g.width > 0 && len(path) == len(g.data()) {
		return path.Child(wideKey(g.IntN(2 * g.width)))
	}
	path = path.Child(several(g, 1, pick(g, 1, 1, 2), g.key)...)
	return path[:min(len(path), maxDepth)]
}

// pathTo draws the path of an item with a property, or else any path.
func (g *generator) pathTo(s oracle.State, wanted func(*oracle.Item) bool) oracle.Path {
	for range 6 {
		if path := g.existing(s); s.Get(path) != nil && wanted(s.Get(path)) {
			return path
		}
	}
	return g.path(s)
}

// wideKey returns the nth key of a wide item. Both indices and keys with a long
// common prefix occur.
func wideKey(n int) string {
	return fmt.Sprintf([]string{"%d", "k%04d", "common-prefix-%04d"}[n/40%3], n)
}

// record draws a child of the data item. The children have similar fields, so that
// filters and orders have something to compare.
func (g *generator) record() any {
	if g.width == deepWidth || g.oneIn(5) {
		return g.leaf()
	}
	if g.width > 0 {
		return map[string]any{"a": g.leaf(), g.key(): g.leaf()}
	}
	return g.object(pick(g, 1, 1, 2), 2, 4)
}

// initial draws the first value of the data item.
func (g *generator) initial() any {
	if g.width > 0 && g.oneIn(4) {
		return several(g, g.width, g.width, g.record)
	}
	object := map[string]any{}
	for n := range g.width {
		object[wideKey(2*n)] = g.record()
	}
	for _, key := range g.keys {
		object[key] = g.record()
	}
	return object
}

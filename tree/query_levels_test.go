package tree

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// queryGenerator generates trees and queries with every kind of operand, over so few keys
// that the queries find something.
type queryGenerator struct{ *rand.Rand }

func (d queryGenerator) key() string {
	return []string{"a", "b", "c", "0", "1", strings.Repeat("k", 510)}[d.IntN(6)]
}

func (d queryGenerator) value(levels int) Value {
	switch n := d.IntN(5 + 3*levels); {
	case n < 2:
		return IntValue(int64(d.IntN(2)))
	case n == 2:
		return StringValue(strings.Repeat("a", 1+d.IntN(2)*900))
	case n == 3:
		return FloatValue(1)
	case n == 4:
		return LinkValue(Path{d.key(), d.key()}[:d.IntN(3)])
	case n == 5:
		return ArrayValue([]Value{d.value(levels - 1), d.value(0)}[:d.IntN(3)]...)
	}
	members := map[string]Value{}
	for range d.IntN(3 * levels) {
		members[d.key()] = d.value(levels - 1)
	}
	return ObjectValue(members)
}

func (d queryGenerator) tree(t *testing.T) *Edit {
	edit := New().Edit()
	for range 8 {
		must(t, edit.Set(Path{d.key()}, d.value(3)))
	}
	return edit
}

func (d queryGenerator) operand() string {
	return []string{"", "$key", "$key", "a", d.key(), d.key() + "." + d.key(), "a.a.a.a.a.a.a.a.a.a"}[d.IntN(7)]
}

func (d queryGenerator) list(most int, element func() string) string {
	elements := make([]string, 1+d.IntN(most))
	for i := range elements {
		elements[i] = element()
	}
	return "[" + strings.Join(elements, ",") + "]"
}

func (d queryGenerator) where(levels int) string {
	inner := func() string { return d.where(levels - 1) }
	literal := func() string { return d.value(1).String() }
	switch n := d.IntN(4 + 2*levels); n {
	case 0:
		return fmt.Sprintf(`{%q:{"in":%s}}`, d.operand(), d.list(6, literal))
	case 1:
		return fmt.Sprintf(`{%q:{"!=":%s,"exists":true}}`, d.operand(), literal())
	case 2:
		return fmt.Sprintf(`{%q:{"=":%s}}`, d.operand(), literal())
	case 3:
		return fmt.Sprintf(`{%q:{">=":"0","prefix":""}}`, d.operand())
	case 4, 5:
		return `{"$not":` + inner() + `}`
	default:
		return fmt.Sprintf(`{%q:%s}`, []string{"$or", "$and"}[n%2], d.list(8, inner))
	}
}

func (d queryGenerator) clauses() (text string) {
	add := func(oneIn int, format string, arg any) {
		if d.IntN(oneIn) == 0 {
			text += fmt.Sprintf(format, arg)
		}
	}
	add(3, `,"where":%s`, d.where(2))
	add(4, `,"match":%q`, []string{"**", "*.*", "**.a", "a.**"}[d.IntN(4)])
	add(4, `,"limit":%d`, d.IntN(3))
	add(4, `,"offset":%d`, d.IntN(3))
	cursor := ""
	if d.IntN(2) == 0 {
		text += `,"order":` + d.list(5, func() string {
			cursor += []string{"[],", "[],", "1,", `"a",`}[d.IntN(4)]
			return fmt.Sprintf([]string{`%q`, `{"desc":%q}`}[d.IntN(2)], d.operand())
		})
	}
	add(3, `,"after":[%s"a"]`, cursor)
	return text
}

func (d queryGenerator) shape(levels int) string {
	switch n := d.IntN(4 + 3*levels); {
	case n < 2:
		return []string{`1`, `{"a":"$value","b":"$value"}`}[n]
	case n < 4:
		return `{"_":` + []string{`"$key"`, `"$count"`}[n-2] + d.clauses() + `}`
	case n == 4:
		return `{"_":"$value"` + d.clauses() + `}`
	case n == 5:
		return fmt.Sprintf(`{%q:%s,"#":%s}`, d.key(), d.shape(levels-1), d.shape(levels-1))
	}
	return fmt.Sprintf(`{"_":%s,"keyed":%t%s}`, d.shape(levels-1), d.IntN(2) == 0, d.clauses())
}

// Replicas of different releases must accept and reject the same commands. The
// checksum covers results and work, and was computed by this test at commit 98feba3.
func TestReleasedLevelsCountAsBefore(t *testing.T) {
	const released = "d41d243208d2a9b4"
	sum := sha256.New()
	for seed := range uint64(100) {
		d := queryGenerator{rand.New(rand.NewPCG(seed, 1))}
		edit := d.tree(t)
		for range 12 {
			q := query(t, d.shape(2))
			for _, eval := range []func(*Edit, Query, *int) (Value, bool, error){Internals.EvalWithin, Internals.EvalWithinItems} {
				work := 500
				v, exists, err := eval(edit, q, &work)
				fmt.Fprintln(sum, v, exists, err == nil, work)
			}
		}
	}
	if got := fmt.Sprintf("%x", sum.Sum(nil)[:8]); got != released {
		t.Errorf("checksum %s, want %s", got, released)
	}
}

// Package mutation picks one-line bugs mechanically, to measure how many of them
// the harness detects. Package mutants holds the bugs that were written on purpose.
//
// [Find] lists every place where a mutation operator applies, [Draw] picks some of
// them by a seed, and [Overlay] compiles all picked mutations into one program. The
// environment variable [Variable] then turns on one of them, so that the program is
// built once instead of once for each bug.
package mutation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/overlay"
)

// Variable is the environment variable that holds the number of the active
// mutation, counted from 1. Without it the program has no bug.
const Variable = "ACTIVE_MUTATION"

// Mutation is one change of a source file.
type Mutation struct {
	// File is the path of the file within the module, and Line the line in it.
	File string
	Line int
	// Old is the original text and New the mutated one. New is empty for a deleted statement.
	Old, New string

	source     *source
	start, end int // byte offsets of Old
	// guarded is code that does New if the condition "ACTIVE" holds, and Old otherwise.
	guarded string
}

// String returns the position and the change on one line.
func (m Mutation) String() string {
	oneLine := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	if m.New == "" {
		return fmt.Sprintf("%s:%d: delete `%s`", m.File, m.Line, oneLine(m.Old))
	}
	return fmt.Sprintf("%s:%d: `%s` to `%s`", m.File, m.Line, oneLine(m.Old), oneLine(m.New))
}

// Draw picks up to n mutations uniformly at random. It skips a mutation that
// overlaps an earlier pick. The same seed and candidates give the same result.
func Draw(candidates []Mutation, seed uint64, n int) []Mutation {
	var picked []Mutation
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(candidates)) {
		if len(picked) == n {
			break
		}
		m := candidates[i]
		overlaps := func(o Mutation) bool { return o.source == m.source && o.start < m.end && m.start < o.end }
		if !slices.ContainsFunc(picked, overlaps) {
			picked = append(picked, m)
		}
	}
	return picked
}

// switchSource is added to each mutated package.
const switchSource = `package %s

import "os"

var activeMutation = os.Getenv(%q)

func mutatedOperand[T any](active bool, mutated, original T) T {
	if active {
		return mutated
	}
	return original
}
`

// Overlay returns the changes that compile the mutations into the packages of a
// module. The mutations must not overlap.
func Overlay(module string, mutations []Mutation) overlay.Set {
	bySource := map[*source][]Mutation{}
	for i, m := range mutations {
		m.guarded = strings.Replace(m.guarded, "ACTIVE", fmt.Sprintf(`(activeMutation == "%d")`, i+1), 2)
		bySource[m.source] = append(bySource[m.source], m)
	}
	set, hasSwitch := overlay.Set{Name: "mutations"}, map[string]bool{}
	for file, changes := range bySource {
		slices.SortFunc(changes, func(a, b Mutation) int { return cmp.Compare(b.start, a.start) })
		text := file.text
		for _, m := range changes { // from the end, so that earlier offsets stay valid
			text = text[:m.start] + m.guarded + text[m.end:]
		}
		pkg := path.Join(module, path.Dir(file.name))
		set.Files = append(set.Files, overlay.File{Package: pkg, Name: path.Base(file.name), Content: text})
		if !hasSwitch[pkg] {
			hasSwitch[pkg] = true
			content := fmt.Sprintf(switchSource, file.syntax.Name.Name, Variable)
			set.Files = append(set.Files, overlay.File{Package: pkg, Name: "mutation_switch.go", Content: content})
		}
	}
	return set
}

package mutants

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/bluekeyes/go-gitdiff/gitdiff"

	"example.com/gstate/jepsen-like/overlay"
)

// Mode is how a mutant must be detected.
type Mode string

// The modes.
const (
	// Sim uses simulated runs.
	Sim Mode = "sim"
	// Real uses real processes.
	Real Mode = "real"
	// RunQueue uses a row of the run-queue command, which is the patch's workload.
	RunQueue Mode = "run-queue"
	// Test uses only a test of the library, or one of the harness's slow tier.
	Test Mode = "test"
)

// Any lets the seed choose the faults.
const Any = "any"

// Patch is a mutant: an injected bug, and what must detect it.
type Patch struct {
	// File is the patch's file name, Number the mutant's identifier, and Name a short description.
	File, Number, Name string
	// Plants describes the bug.
	Plants string
	Mode   Mode
	// Workload, Faults and Checker name what must detect the bug. Faults is Any or a
	// comma-separated list. The mode Test has none of these, and no Budget.
	Workload, Faults, Checker string
	// Budget limits one try, in real time.
	Budget time.Duration
	// Sizes are additional flags of simulate, such as -snapshot-entries 5, for a bug that needs a
	// rare state.
	Sizes []string
	// Other, if not empty, is the commit of the release that the nodes of a real run start with.
	Other string
	// Test names a test that must fail with the bug, such as
	// cluster/internal/storage.TestStorageErrorIsSticky. It is set for a bug that removes a guard
	// around Raft, and is otherwise optional.
	Test string
	// Note holds optional remarks.
	Note string
	// Set holds the patch's changes.
	Set overlay.Set
}

// ErrPatch is matched by the error for a malformed patch.
var ErrPatch = errors.New("malformed patch")

//go:embed patches/*.patch
var patches embed.FS

// All returns all mutants, ordered by number.
func All() ([]Patch, error) {
	names, err := fs.Glob(patches, "patches/*.patch")
	if err != nil {
		return nil, err
	}
	var all []Patch
	var problems []error
	for _, name := range names {
		text, err := patches.ReadFile(name)
		if err != nil {
			return nil, err
		}
		patch, err := Parse(path.Base(name), text)
		problems = append(problems, err)
		all = append(all, patch)
	}
	return all, errors.Join(problems...)
}

// Parse reads a patch: a header of one line for each field, and a unified diff
// against the root of the repository. The error matches ErrPatch.
func Parse(file string, text []byte) (Patch, error) {
	files, preamble, err := gitdiff.Parse(bytes.NewReader(text))
	if err != nil {
		return Patch{}, fmt.Errorf("%w: %s: %w", ErrPatch, file, err)
	}
	p := Patch{File: file}
	if err := p.readHeader(preamble); err != nil {
		return Patch{}, fmt.Errorf("%w: %s: %w", ErrPatch, file, err)
	}
	p.Set = overlay.Set{Name: file}
	for _, f := range files {
		p.Set.Edits = append(p.Set.Edits, edits(f)...)
	}
	if len(p.Set.Edits) == 0 {
		return Patch{}, fmt.Errorf("%w: %s: the diff is empty", ErrPatch, file)
	}
	return p, nil
}

// module is the import path prefix of the directories that patches name.
const module = "example.com/gstate/"

// edits converts a file's hunks to edits. Hunks are located by their text and not by line numbers,
// so unrelated changes do not break them.
func edits(f *gitdiff.File) []overlay.Edit {
	var all []overlay.Edit
	for _, fragment := range f.TextFragments {
		var before, after strings.Builder
		for _, line := range fragment.Lines {
			if line.Old() {
				before.WriteString(line.Line)
			}
			if line.New() {
				after.WriteString(line.Line)
			}
		}
		all = append(all, overlay.Edit{
			Package: module + path.Dir(f.OldName), File: path.Base(f.OldName),
			Anchor: before.String(), New: after.String(),
		})
	}
	return all
}

// readHeader parses the lines before the diff. An indented line continues the previous one.
func (p *Patch) readHeader(text string) error {
	fields, err := fieldsOf(text)
	if err != nil {
		return err
	}
	var budget, sizes string
	needed := map[string]*string{"Number": &p.Number, "Name": &p.Name, "Plants": &p.Plants, "Mode": (*string)(&p.Mode)}
	optional := map[string]*string{"Note": &p.Note}
	hunted := map[string]*string{"Workload": &p.Workload, "Faults": &p.Faults, "Checker": &p.Checker, "Budget": &budget}
	if Mode(fields["Mode"]) == Test {
		needed["Test"] = &p.Test
	} else {
		maps.Copy(needed, hunted)
		optional["Sizes"], optional["Other"], optional["Test"] = &sizes, &p.Other, &p.Test
	}
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if fields[name] == "" {
			problems = append(problems, fmt.Errorf("missing field %s", name))
		}
	}
	maps.Copy(optional, needed)
	for name, to := range optional {
		*to = fields[name]
		delete(fields, name)
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		problems = append(problems, fmt.Errorf("unknown field %s", name))
	}
	p.Sizes = strings.Fields(sizes)
	if p.Budget, err = time.ParseDuration(budget); err != nil && p.Mode != Test {
		problems = append(problems, err)
	}
	if !slices.Contains([]Mode{Sim, Real, RunQueue, Test}, p.Mode) {
		problems = append(problems, fmt.Errorf("Mode is %q, want %s, %s, %s or %s", p.Mode, Sim, Real, RunQueue, Test))
	}
	return errors.Join(problems...)
}

// fieldsOf returns the fields by name.
func fieldsOf(text string) (map[string]string, error) {
	fields := map[string]string{}
	last := ""
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		name, value, ok := strings.Cut(line, ": ")
		switch {
		case line == "":
		case strings.HasPrefix(line, " ") && last != "":
			fields[last] += " " + strings.TrimSpace(line)
		case !ok:
			return nil, fmt.Errorf("header line %q has no field name", line)
		case fields[name] != "":
			return nil, fmt.Errorf("duplicate field %s", name)
		default:
			last, fields[name] = name, value
		}
	}
	return fields, nil
}

package swarm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrUnknown is matched by the error of Check.
var ErrUnknown = errors.New("not available in simulations")

// Check returns an error if given names a kind, storage or fault that the menu lacks. If given has
// no kind, its faults must be available in every kind.
func (m Menu) Check(given Run) error {
	kinds := m.Kinds
	if given.Kind != "" {
		kinds = []string{given.Kind}
	}
	if !subset(kinds, m.Kinds) {
		return unknown("kind", given.Kind, m.Kinds)
	}
	if given.Disks != "" && !slices.Contains(disks, given.Disks) {
		return unknown("disks", given.Disks, disks)
	}
	for _, name := range given.Nemeses {
		for _, kind := range kinds {
			if name != None && !slices.Contains(m.Faults[kind], name) {
				return fmt.Errorf("kind %s: %w", kind, unknown("nemesis", name, m.Faults[kind]))
			}
		}
	}
	return nil
}

func subset(names, of []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(of, name) })
}

func unknown(flag, name string, known []string) error {
	known = slices.Compact(slices.Sorted(slices.Values(known)))
	return fmt.Errorf("%w: -%s is %q, want one of %s", ErrUnknown, flag, name, strings.Join(known, ", "))
}

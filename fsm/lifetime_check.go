package fsm

import (
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// CheckNoLifetimes returns an error that matches [protocol.ErrWrongKind] if an item at or below path has a lease, an owner,
// dependents, on-leave operations or the mark of [protocol.OpDeleteWhenEmpty]. The error names one such item.
func (s State) CheckNoLifetimes(path tree.Path) (err error) {
	records, _ := s.Lives.Get(atRecords)
	item, _ := s.Tree.Get(path)
	visitRecords(records, path, item, func(at tree.Path, record tree.Item) {
		if err != nil {
			return
		}
		if rule := s.describeLifetime(record); rule != "" {
			err = fmt.Errorf("%w: %v %s", protocol.ErrWrongKind, at, rule)
		}
	})
	return err
}

// describeLifetime returns a predicate for one rule in record, or "" if none is in effect.
func (s State) describeLifetime(record tree.Item) string {
	l := decodeLifetime(record)
	ephemeral, dependent := s.Owners(l.path)
	switch {
	case !s.alive(l):
		return ""
	case l.ttl > 0:
		return "has a TTL"
	case ephemeral:
		return "is ephemeral"
	case dependent:
		return "has an owner"
	case has(record, fieldOnLeave):
		return "has on-leave operations"
	case l.empty == markedObject:
		return "is deleted when it is empty"
	}
	dependents, _ := record.Child(fieldDependents)
	for key := range dependents.Children() {
		// The record of a removed dependent stays until a sweep collects it.
		if other, ok := s.Lives.Get(tree.Path{indexRecords, key}); ok && s.alive(decodeLifetime(other)) {
			return "owns other items"
		}
	}
	return ""
}

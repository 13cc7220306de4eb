// Package record separates the fields of a stored item, which a plain struct declares, from its other children:
// the collections and recipes below it, and the fields of another release. See tree.Internals.FieldsOf for plain structs.
package record

import (
	"reflect"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Record is what a Go type reads of a stored item.
type Record struct {
	Value tree.Value
	// Partial reports that Value omits children of the item, because they are not among Fields.
	Partial bool
	Fields  []string
}

// Whole returns the record of a type that can use any key.
func Whole(item tree.Item) Record { return Record{Value: item.Value()} }

// Of returns what typ reads of item, which may be missing. Its cost does not depend on the content of the other children.
func Of(item tree.Item, typ reflect.Type) Record {
	fields, plain := fieldsOf(typ)
	if !plain || !fsm.IsRecord(item) || storedFields(item, fields) == item.Len() {
		return Whole(item)
	}
	members := make(map[string]tree.Value, len(fields))
	for key, child := range item.Children() {
		if fsm.IsField(fields, key) {
			members[key] = child.Value()
		}
	}
	return Record{Value: tree.ObjectValue(members), Partial: true, Fields: fields}
}

// Writable is like Of, for a record that is written back at the given feature level. Below protocol.KeepLevel
// it is the whole item, because no condition covers only the fields.
func Writable(item tree.Item, typ reflect.Type, level protocol.Level) Record {
	if level < protocol.KeepLevel {
		return Whole(item)
	}
	return Of(item, typ)
}

// fieldsOf is tree.Internals.FieldsOf for the types whose fields fit into a command.
func fieldsOf(typ reflect.Type) (fields []string, plain bool) {
	fields, plain = tree.Internals.FieldsOf(typ)
	if len(fields) > protocol.MaxFields {
		return nil, false
	}
	return fields, plain
}

// storedFields counts the children of item that are among fields.
func storedFields(item tree.Item, fields []string) (n int) {
	for key := range item.Children() {
		if n < len(fields) && fields[n] == key || fsm.IsField(fields, key) { // both are sorted alike
			n++
		}
	}
	return n
}

// Unmodified returns the condition that r is unchanged since a revision at which path had item.
func (r Record) Unmodified(path tree.Path, item tree.Item, since uint64) protocol.Condition {
	c := protocol.Condition{Kind: protocol.CondUnmodified, Path: path, Revision: since}
	if r.Partial {
		c.Kind, c.Fields, c.Stored = protocol.CondFieldsUnmodified, r.Fields, uint64(storedFields(item, r.Fields))
	}
	return c
}

// KeepOthers makes put, which has the new value of r, leave the children alone that r omits.
func (r Record) KeepOthers(put *protocol.Operation) {
	if r.Partial {
		put.Keeps, put.Omitted = protocol.KeepOthers, omitted(put.Value, r.Fields)
	}
}

// KeepCollections makes the blind put of a value of typ keep what a struct leaves alone: recipes, and for a plain struct
// also collections. Other types keep nothing, because a key that a map lacks was removed on purpose.
func KeepCollections(put *protocol.Operation, typ reflect.Type) {
	fields, plain := fieldsOf(typ)
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	switch {
	case plain && put.Value.Len() == len(fields):
		put.Keeps = protocol.KeepObjects
	case plain:
		put.Keeps, put.Omitted = protocol.KeepObjects, omitted(put.Value, fields)
	case typ.Kind() == reflect.Struct && typ != reflect.TypeFor[tree.Value]():
		put.Keeps, put.Omitted = protocol.KeepRecipes, omitted(put.Value, fields)
	}
}

// omitted returns the fields that value lacks.
func omitted(value tree.Value, fields []string) (names []string) {
	for _, name := range fields {
		_, written := value.Get(name)
		if !written {
			names = append(names, name)
		}
	}
	return names
}

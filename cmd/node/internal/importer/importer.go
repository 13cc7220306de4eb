// Package importer converts the files that the import command accepts to a value.
package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/internal/textfile/yamljson"
	"example.com/gstate/tree"
)

// Format names an input format. Its zero value means detection.
type Format string

// The supported formats.
const (
	JSON   Format = "json"
	YAML   Format = "yaml"
	Etcd   Format = "etcd"
	Consul Format = "consul"
)

// Options control a conversion.
type Options struct {
	Format Format
	// ValueKey is the child that takes the value of an etcd or Consul key that also has
	// children. If it is empty, such a key is an error.
	ValueKey string
	// SkipInvalid leaves out, and reports, each etcd or Consul entry that a tree cannot hold.
	SkipInvalid bool
	// Temporary decides about etcd keys with a lease. If it is empty, such a key is an [ErrLeased].
	Temporary api.TemporaryChoice
}

// ErrLeased reports keys whose leases an import cannot carry over.
var ErrLeased = errors.New("keys have a lease, which the export does not describe")

// Parse converts data, the content of the named file. notes tell the user what the
// value does not carry over.
func Parse(name string, data []byte, options Options) (value tree.Value, notes []string, err error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return value, nil, err
	}
	format := options.Format
	if format == "" {
		format, err = detect(name, text)
		if err != nil {
			return value, nil, err
		}
	}
	switch format {
	case YAML:
		value, notes, err = parseYAML(text)
		if err != nil {
			return value, nil, explainYAML(text, err)
		}
		return value, notes, nil
	case JSON:
		value, err = tree.ParseJSON(text)
		if err != nil {
			return value, nil, explainJSON(name, text, options.Format == "", textfile.LocateJSONError(text, err))
		}
		return value, nil, nil
	}
	read := func(text []byte) ([]pair, []string, error) { return readEtcd(text, options.Temporary) }
	if format == Consul {
		read = readConsul
	}
	pairs, notes, err := read(text)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Value == "string" && mismatch.Type == reflect.TypeFor[[]byte]() {
		// encoding/json reports this as a wrong type.
		err = &textfile.Error{Line: textfile.ErrorAt(text, int(mismatch.Offset), nil).Line, Err: errors.New("illegal base64 data")}
	} else if ok {
		line := textfile.ErrorAt(text, int(mismatch.Offset), nil).Line
		err = &textfile.Error{Line: line, Err: fmt.Errorf("unexpected %s in %s", mismatch.Value, cmp.Or(strings.ToLower(mismatch.Field), "the export"))}
	}
	if err != nil {
		return value, nil, fmt.Errorf("%s export: %w", format, textfile.LocateJSONError(text, err))
	}
	value, skipped, err := nest(pairs, options)
	return value, append(notes, skipped...), err
}

func parseYAML(text []byte) (tree.Value, []string, error) {
	converted, notes, err := yamljson.ConvertData(text)
	if err != nil {
		return tree.Value{}, nil, err
	}
	value, err := tree.ParseJSON(converted)
	err = textfile.LocateJSONError(converted, err)
	if located, ok := errors.AsType[*textfile.Error](err); ok {
		located.Column = 0 // the conversion keeps only lines
	}
	return value, notes, err
}

// Package importer converts the files that the import command accepts to a value.
package importer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"example.com/gstate/cluster/textfile"
	"example.com/gstate/cluster/textfile/yamljson"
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
}

// Parse converts data, the content of the named file. notes tell the user what the
// value does not carry over.
func Parse(name string, data []byte, options Options) (value tree.Value, notes []string, err error) {
	text, err := textfile.Decode(data)
	if err != nil {
		return value, nil, err
	}
	format := options.Format
	if format == "" {
		if format = detect(name, text); format == JSON && emptyArray.Match(text) {
			// Consul exports a mistyped prefix as [] and succeeds, which must not erase an item.
			return value, nil, errors.New("it is an empty array, as from a Consul export without keys: check the prefix given to consul, or add --format json")
		}
	}
	switch format {
	case YAML:
		value, err = parseYAML(text)
		return value, nil, err
	case JSON:
		value, err = tree.ParseJSON(text)
		switch err = textfile.LocateJSONError(text, err); {
		case err == nil || options.Format != "":
		case etcdKeyLine.Match(text):
			err = fmt.Errorf("%w (for etcdctl, add -w json)", err)
		case yamljson.IsYAML(name, text):
			err = fmt.Errorf("%w (for YAML, add --format yaml)", err)
		}
		return value, nil, err
	}
	read := readEtcd
	if format == Consul {
		read = readConsul
	}
	pairs, notes, err := read(text)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Value == "string" && mismatch.Type == reflect.TypeFor[[]byte]() {
		// Since Go 1.27, encoding/json reports this as a wrong type.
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

var (
	emptyArray = regexp.MustCompile(`^\s*\[\s*\]\s*$`)
	etcdStart  = regexp.MustCompile(`^\s*\{\s*"header"\s*:\s*\{\s*"cluster_id"`)
	// etcdKeyLine matches the start of etcdctl's default output, if keys begin with a slash.
	etcdKeyLine = regexp.MustCompile(`^/[^/*]`)
)

// detect returns the format of a file. It never infers YAML from content: an error
// message such as "Error: connection refused" in a pipe is valid YAML, and would
// replace the state.
func detect(name string, text []byte) Format {
	var etcd struct {
		Header struct {
			ClusterID json.RawMessage `json:"cluster_id"`
			MemberID  json.RawMessage `json:"member_id"`
		}
	}
	var consul []struct{ Key, Flags, Value json.RawMessage }
	switch {
	case yamljson.HasExtension(name):
		return YAML
	case bytes.Contains(text, []byte(`"cluster_id"`)) && json.Unmarshal(text, &etcd) == nil && etcd.Header.ClusterID != nil && etcd.Header.MemberID != nil:
		return Etcd
	case etcdStart.Match(text) && !json.Valid(text): // damaged, for example by truncation
		return Etcd
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")) && json.Unmarshal(text, &consul) == nil &&
		len(consul) > 0 && consul[0].Key != nil && consul[0].Flags != nil && consul[0].Value != nil:
		return Consul
	}
	return JSON
}

func parseYAML(text []byte) (tree.Value, error) {
	converted, err := yamljson.Convert(text, yamljson.Typed)
	if err != nil {
		return tree.Value{}, err
	}
	value, err := tree.ParseJSON(converted)
	err = textfile.LocateJSONError(converted, err)
	if located, ok := errors.AsType[*textfile.Error](err); ok {
		located.Column = 0 // the conversion keeps only lines
	}
	return value, err
}

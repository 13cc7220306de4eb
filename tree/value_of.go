package tree

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
)

// ValueOf converts a Go value to a Value.
//
// These types are converted directly and keep their kind: nil, bool, string, the
// built-in integer and float types, []byte, json.Number, [Path] (as a Link), Value,
// []any and map[string]any. Any other type goes through encoding/json, so struct
// tags apply. Inside such a type, a []byte becomes a base64 string, a Path becomes
// an array of keys, and a float with a whole-number value becomes an Int. The
// result may share strings with v, but nothing mutable.
//
// The error wraps [ErrInvalid] for what JSON cannot represent (such as NaN or a
// channel), an unsigned integer above the int64 range, invalid UTF-8 in a directly
// converted string, or a reserved key. It wraps [ErrTooLarge] if a limit of
// [Value.Validate] is exceeded. A cyclic value fails with one of the two.
func ValueOf(v any) (Value, error) { return strictRules.valueOf(v, 0) }

// rules control how JSON and Go data are converted to values.
type rules struct {
	reserved bool // treat reserved keys as ordinary keys, as queries require
}

var (
	strictRules = rules{}               // for values: reserved keys are special forms or errors
	queryRules  = rules{reserved: true} // for the shape of a query
)

// valueOf is like ValueOf, for a value nested depth levels deep.
func (r rules) valueOf(v any, depth int) (Value, error) {
	if depth > MaxDepth {
		return Value{}, errTooDeep
	}
	switch v := v.(type) {
	case nil:
		return Value{}, nil
	case Value:
		return v, r.validate(v, MaxDepth-depth)
	case bool:
		return BoolValue(v), nil
	case string:
		return StringValue(v), checkText(v)
	case []byte:
		return BytesValue(v), checkLeafSize(len(v))
	case Path:
		return LinkValue(v), checkLink(v)
	case []any:
		return r.valueOfSlice(v, depth)
	case map[string]any:
		return r.valueOfMap(v, depth)
	case json.Number:
		return parseNumber(v.String())
	}
	if number, ok, err := valueOfNumber(v); ok {
		return number, err
	}
	return r.valueOfJSON(v, depth)
}

// checkKey validates key, allowing the reserved keys if r does.
func (r rules) checkKey(key string) error {
	if r.reserved && (key == mapKey || key == anchorKey) {
		return nil
	}
	return checkKey(key)
}

// valueOfNumber converts Go's numeric types, and returns false for any other type. The Go type
// determines the kind, so float64(3) is a Float and reads back as one.
func valueOfNumber(v any) (number Value, ok bool, err error) {
	switch v.(type) {
	case int, int8, int16, int32, int64:
		return IntValue(reflect.ValueOf(v).Int()), true, nil
	case uint, uint8, uint16, uint32, uint64, uintptr:
		u := reflect.ValueOf(v).Uint()
		if u > math.MaxInt64 {
			return Value{}, true, fmt.Errorf("integer %d is out of range for int64: %w", u, ErrInvalid)
		}
		return IntValue(int64(u)), true, nil
	case float32, float64:
		f := reflect.ValueOf(v).Float()
		return FloatValue(f), true, checkFloat(f)
	}
	return Value{}, false, nil
}

// valueOfSlice converts a slice. A cyclic slice fails the depth check in valueOf.
func (r rules) valueOfSlice(list []any, depth int) (Value, error) {
	elements := make([]Value, len(list))
	for i, v := range list {
		var err error
		if elements[i], err = r.valueOf(v, depth+1); err != nil {
			return Value{}, errNested("convert", indexKey(i), err)
		}
	}
	return arrayOf(elements), nil
}

// valueOfMap converts a map. It processes keys in sorted order, so that errors are deterministic.
func (r rules) valueOfMap(m map[string]any, depth int) (Value, error) {
	members := make([]member, 0, len(m))
	for key := range m {
		members = append(members, member{key: key})
	}
	sortMembers(members)
	for i, mem := range members {
		var err error
		if members[i].value, err = r.valueOf(m[mem.key], depth+1); err != nil {
			return Value{}, errNested("convert", mem.key, err)
		}
	}
	return r.object(members)
}

// valueOfJSON converts v through encoding/json.
func (r rules) valueOfJSON(v any, depth int) (Value, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return Value{}, fmt.Errorf("encode %T as JSON: %w: %w", v, ErrInvalid, err)
	}
	return r.parseJSON(text, depth)
}

// object validates the keys of the sorted members and returns their object, or the value of a
// special form.
func (r rules) object(members []member) (Value, error) {
	for i, m := range members {
		if i > 0 && members[i-1].key == m.key {
			return Value{}, fmt.Errorf("duplicate key %q: %w", m.key, ErrInvalid)
		}
		if m.key == mapKey && !r.reserved {
			return parseSpecial(members)
		}
		if err := r.checkKey(m.key); err != nil {
			return Value{}, err
		}
	}
	return objectOf(members), nil
}

// Decode stores v in dst, which must be a non-nil pointer, by the rules of
// encoding/json. A Bytes value decodes into a []byte, and a Link into a string or a
// [Path]. Numbers in nested fields of type any become json.Number, so they lose no
// digits. In a nested field of type Value, Bytes and Link values become strings.
//
// If dst is a *Value it receives v itself, and if it is a *any it receives the
// result of [Value.Any]. Otherwise the error wraps that of encoding/json, or
// [ErrInvalid] if v contains NaN or an infinity.
func (v Value) Decode(dst any) error {
	switch dst := dst.(type) {
	case *Value:
		*dst = v
		return nil
	case *any:
		*dst = v.Any()
		return nil
	}
	w := jsonWriter{plain: true}
	w.value(v)
	if w.err != nil {
		return w.err
	}
	d := json.NewDecoder(bytes.NewReader(w.buf))
	d.UseNumber()
	if err := d.Decode(dst); err != nil {
		return fmt.Errorf("decode value into %T: %w", dst, err)
	}
	return nil
}

// Any returns v as plain Go data that the caller may modify: nil, bool, int64,
// float64, string, []byte, [Path], []any or map[string]any. [ValueOf] converts it
// back.
func (v Value) Any() any {
	switch v.Kind() {
	case Bool:
		return v.Bool()
	case Int:
		return v.Int()
	case Float:
		return v.Float()
	case String:
		return v.Str()
	case Bytes:
		return v.Bytes()
	case Link:
		return v.Link()
	case Array:
		list := make([]any, 0, v.Len())
		for _, element := range v.elements() {
			list = append(list, element.Any())
		}
		return list
	case Object:
		m := make(map[string]any, v.Len())
		for _, member := range v.members() {
			m[member.key] = member.value.Any()
		}
		return m
	default:
		return nil
	}
}

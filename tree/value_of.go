package tree

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// ValueOf converts a Go value to a Value, which [Value.Decode] converts back. The
// result may share strings with v, but nothing mutable.
//
// Struct tags, embedded structs, map keys and the methods MarshalJSONTo, MarshalJSON,
// MarshalText and AppendText work as in encoding/json, with these differences:
//
//   - A float is a Float even if it is a whole number. A float32 becomes the
//     float64 of its shortest decimal form, so float32(0.1) is stored as 0.1.
//   - An unsigned integer above the int64 range is a String of 20 decimal digits.
//   - A marshal method with a pointer receiver is also called for an element of a map. For any other value
//     that is not addressable, it is called if the type has an unmarshal method, if it is MarshalJSONTo,
//     or if it is AppendText and the type's only marshal method.
//   - MarshalText takes precedence over AppendText.
//   - The tag option "string" has no effect on a type with a marshal method, and "format" has none at all.
//   - A name in a tag is ignored if it has a character other than a letter, a digit, a space or ASCII
//     punctuation, or has a quote or a backslash.
//   - The tag option "embed" is ignored where encoding/json/v2 would reject it, as on a type with marshal or
//     unmarshal methods, and on two maps at the same depth. A key in an embedded map or jsontext.Value is
//     rejected if Decode would take it for a field of the struct.
//   - A []byte is a Bytes value and a [Path] is a Link, if it is v itself or is
//     nested only in []any and map[string]any. There, a map can also spell the
//     $bytes form of [ParseJSON]. Inside any other type, a Path is an array of
//     keys, and a []byte is a base64 string unless that would exceed
//     [MaxValueBytes].
//   - Only a Path or a Value makes a Link. The $ref form of ParseJSON is rejected in a map, a json.RawMessage
//     and the result of a marshal method, because it may come from a request's body. A method may write
//     a link only in the position in which it would be stored without the method.
//   - A struct that embeds [Unknown] also writes the fields that Decode has kept there.
//   - A time.Time whose zone offset has seconds is stored in UTC.
//   - A struct that has no field to store is rejected if it has content, which would be lost whole. An example is a
//     type that is defined as time.Time and has no marshal method. The same holds for an exported embedded struct.
//     Fields with the tag json:"-", the locks of package sync and the bookkeeping of protobuf messages are no content.
//   - A *big.Int is an Int, and is rejected outside the int64 range.
//   - A number in a json.Number or in the result of a JSON method is rejected if it would lose digits as
//     a float64, as 1.000000000000000001 would. A float64 that was printed with any precision is accepted,
//     but a number with at most two decimals, such as 99999999999999.99, must be rounded correctly.
//   - A json.RawMessage is stored as the value that it encodes, and does not keep its bytes: spacing, key
//     order and escapes change. Use a []byte for a signed payload.
//
// Decode gives back an equal value, unless the Go type does not say what to read. An
// omitted or unexported field reads as its zero value, a pointer to a nil pointer, slice
// or map as nil, and a nested value of type any as its JSON form. A type with marshal
// methods gets what its unmarshal method makes of the normalized JSON.
//
// An error below the top level is a [*PathError] that names the field. The error
// wraps [ErrInvalid] for what JSON cannot represent (such as NaN or a channel),
// invalid UTF-8, a reserved key or a failed marshal method. It wraps [ErrTooLarge]
// if a limit of [Value.Validate] is exceeded. A cyclic value fails with one of the
// two.
func ValueOf(v any) (Value, error) { return rules{exact: true, noLinks: true}.valueOf(v, 0) }

// FullValueOf is like [ValueOf], but includes the fields that omitempty and omitzero leave out, so that
// the result overrides defaults or stored fields that it is merged with. Such a field is still omitted if
// its marshal methods cannot represent the empty value.
func FullValueOf(v any) (Value, error) {
	return rules{exact: true, noLinks: true, full: true}.valueOf(v, 0)
}

// rules control how JSON and Go data are converted to values.
type rules struct {
	reserved bool // treat reserved keys as ordinary keys, as queries require
	noLinks  bool // reject the special form of a link
	exact    bool // reject a number that would lose digits
	full     bool // ignore omitempty and omitzero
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
	case int:
		return IntValue(int64(v)), nil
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
		return r.number(v.String())
	}
	e := goEncoder{rules: r}
	return e.encode(planOf(reflect.TypeOf(v)), reflect.ValueOf(v), depth)
}

// checkKey validates key, allowing the reserved keys if r does.
func (r rules) checkKey(key string) error {
	if r.reserved && (key == mapKey || key == anchorKey) {
		return nil
	}
	return checkKey(key)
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
	if text, ok := m[bytesContent].(string); ok && len(m) == 2 && m[mapKey] == bytesForm && !r.reserved {
		return parseBytes(text) // the limit applies to the decoded bytes
	}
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

// object validates the keys of the sorted members and returns their object, or the value of a
// special form.
func (r rules) object(members []member) (Value, error) {
	for i, m := range members {
		if i > 0 && members[i-1].key == m.key {
			return Value{}, fmt.Errorf("duplicate key %q: %w", m.key, ErrInvalid)
		}
		if m.key == mapKey && !r.reserved {
			return r.parseSpecial(members)
		}
		if err := r.checkKey(m.key); err != nil {
			return Value{}, err
		}
	}
	return objectOf(members), nil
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

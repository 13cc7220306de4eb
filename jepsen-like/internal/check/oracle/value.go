package oracle

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/model"
)

// Bytes is a leaf of binary data.
type Bytes string

// Link is a leaf that names another item, as the canonical text of its path.
type Link string

// Value carries a value through encoding/json without changing its kind.
type Value struct{ V any }

// MarshalJSON returns the JSON of Text.
func (v Value) MarshalJSON() ([]byte, error) { return []byte(Text(v.V)), nil }

// UnmarshalJSON reads what Parse reads.
func (v *Value) UnmarshalJSON(text []byte) (err error) {
	v.V, err = Parse(text)
	return err
}

// Parse returns the value of a JSON text in gstate's conventions.
func Parse(text []byte) (any, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, fmt.Errorf("value %.100q: %w", text, err)
	}
	return typed(v)
}

// typed converts the numbers and special forms in what encoding/json decoded.
func typed(v any) (_ any, err error) {
	switch v := v.(type) {
	case json.Number:
		if strings.ContainsAny(string(v), ".eE") {
			return v.Float64()
		}
		return v.Int64()
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = typed(v[i])
		}
	case map[string]any:
		if path, ok := v["path"].(string); ok && v["_"] == "$ref" {
			return Link(path), nil
		}
		if text, ok := v["base64"].(string); ok && v["_"] == "$bytes" {
			data, err := base64.StdEncoding.DecodeString(text)
			return Bytes(data), err
		}
		for key, member := range v {
			if v[key], err = typed(member); err != nil {
				break
			}
		}
	}
	return v, err
}

// Text returns the canonical JSON of a value.
func Text(v any) string { return string(appendText(nil, v)) }

func appendText(text []byte, v any) []byte {
	switch v := v.(type) {
	case nil:
		return append(text, "null"...)
	case float64:
		return append(text, floatText(v)...)
	case string:
		return append(text, quote(v)...)
	case Bytes:
		return fmt.Appendf(text, `{"_":"$bytes","base64":"%s"}`, base64.StdEncoding.EncodeToString([]byte(v)))
	case Link:
		return fmt.Appendf(text, `{"_":"$ref","path":%s}`, quote(string(v)))
	case []any:
		text = append(text, '[')
		for i, element := range v {
			if i > 0 {
				text = append(text, ',')
			}
			text = appendText(text, element)
		}
		return append(text, ']')
	case map[string]any:
		text = append(text, '{')
		for i, key := range SortedKeys(v) {
			if i > 0 {
				text = append(text, ',')
			}
			text = appendText(append(append(text, quote(key)...), ':'), v[key])
		}
		return append(text, '}')
	}
	return fmt.Append(text, v)
}

func floatText(f float64) string {
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.FormatFloat(f, 'e', -1, 64)
	}
	if f == math.Trunc(f) {
		return strconv.FormatFloat(f, 'f', -1, 64) + ".0"
	}
	return strconv.FormatFloat(f, 'f', -1, 64)
}

func quote(s string) string {
	var text strings.Builder
	text.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			text.WriteByte('\\')
			text.WriteRune(r)
		case r < ' ' || r == 0x7f:
			fmt.Fprintf(&text, `\u%04x`, r)
		default:
			text.WriteRune(r)
		}
	}
	return text.String() + `"`
}

// Equal reports whether two values have the same kind and content.
func Equal(a, b any) bool { return reflect.DeepEqual(a, b) }

// members returns the children of an array or object by key, and nil for a leaf.
func members(v any) map[string]any {
	switch v := v.(type) {
	case map[string]any:
		return v
	case []any:
		byKey := make(map[string]any, len(v))
		for i, element := range v {
			byKey[strconv.Itoa(i)] = element
		}
		return byKey
	}
	return nil
}

// The ranks of the kinds in an ordered result.
const (
	rankMissing = iota
	rankNull
	rankBool
	rankNumber
	rankString
	rankBytes
	rankLink
	rankContainer
)

func rank(v any) int {
	switch v.(type) {
	case nil:
		return rankNull
	case bool:
		return rankBool
	case int64, float64:
		return rankNumber
	case string:
		return rankString
	case Bytes:
		return rankBytes
	case Link:
		return rankLink
	}
	return rankContainer
}

// compare orders two values. Arrays and objects are all equal.
func compare(a, b any) int {
	if by := rank(a) - rank(b); by != 0 {
		return by
	}
	switch a := a.(type) {
	case bool:
		return strings.Compare(Text(a), Text(b))
	case int64, float64:
		return exact(a).Cmp(exact(b))
	case string:
		return cmp.Compare(a, b.(string))
	case Bytes:
		return cmp.Compare(a, b.(Bytes))
	case Link:
		return a.Path().compare(b.(Link).Path())
	}
	return 0
}

func exact(number any) *big.Float {
	if i, ok := number.(int64); ok {
		return new(big.Float).SetInt64(i)
	}
	return big.NewFloat(number.(float64))
}

// Path is the keys that lead from the root to an item.
type Path []string

// Child returns a new path with more keys.
func (p Path) Child(keys ...string) Path { return slices.Concat(p, keys) }

// Within reports whether p is the other path or lies below it.
func (p Path) Within(other Path) bool {
	return len(p) >= len(other) && slices.Equal(p[:len(other)], other)
}

// String returns the canonical text of the path.
func (p Path) String() string {
	texts := slices.Clone(p)
	for i, key := range texts {
		control := strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r == 0x7f })
		if key == "" || control || strings.ContainsAny(key, `."\*?[]{}(),`) {
			texts[i] = quote(key)
		}
	}
	return strings.Join(texts, ".")
}

func (p Path) compare(other Path) int { return slices.CompareFunc(p, other, compareKeys) }

// Path returns the path that the link names.
func (l Link) Path() Path {
	keys, _ := model.ParsePath(string(l)) // the generator writes only valid links
	return keys
}

// compareKeys puts decimal indices first, by number, and then other keys by bytes.
func compareKeys(a, b string) int {
	switch x, y := isIndex(a), isIndex(b); {
	case x && y:
		return cmp.Or(len(a)-len(b), strings.Compare(a, b))
	case x:
		return -1
	case y:
		return 1
	}
	return strings.Compare(a, b)
}

func isIndex(key string) bool {
	return key == "0" || key != "" && key[0] != '0' && !strings.ContainsFunc(key, func(r rune) bool { return r < '0' || r > '9' })
}

// SortedKeys returns the keys of a map in the order in which gstate lists children.
func SortedKeys[V any](m map[string]V) []string { return slices.SortedFunc(maps.Keys(m), compareKeys) }

// The generator draws no timestamps and no unsigned integers above the int64 range, so the functions
// below omit their rules.

// isArrayWithAnyGaps reports whether the item was written as an array and has only indexes below
// 2^62 as keys.
func (i *Item) isArrayWithAnyGaps() bool {
	return i != nil && i.array && !slices.ContainsFunc(i.Keys(), func(key string) bool {
		_, err := strconv.ParseUint(key, 10, 62)
		return err != nil || !isIndex(key)
	})
}

// elements returns the children in order.
func (i *Item) elements() (children []*Item) {
	for _, key := range i.Keys() {
		children = append(children, i.children[key])
	}
	return children
}

func valuesOf(items []*Item) []any {
	values := []any{}
	for _, item := range items {
		values = append(values, item.Value())
	}
	return values
}

// equivalent reports whether an existing item counts as v in equals, union and difference.
func equivalent(item *Item, v any) bool {
	if item.IsLeaf() {
		a, b := plain(item.leaf), plain(v)
		return Equal(a, b) || rank(a) == rankNumber && compare(a, b) == 0
	}
	switch v := plain(v).(type) {
	case []any:
		return item.isArrayWithAnyGaps() && slices.EqualFunc(item.elements(), v, equivalent)
	case map[string]any:
		return !item.IsArray() && slices.Equal(item.Keys(), SortedKeys(v)) &&
			!slices.ContainsFunc(item.Keys(), func(key string) bool { return !equivalent(item.children[key], v[key]) })
	}
	return false
}

// plain converts bytes to base64 and a link to the array of its keys, also inside an array.
func plain(v any) any {
	list := []any{}
	switch v := v.(type) {
	case Bytes:
		return base64.StdEncoding.EncodeToString([]byte(v))
	case Link:
		for _, key := range v.Path() {
			list = append(list, key)
		}
	case []any:
		for _, element := range v {
			list = append(list, plain(element))
		}
	default:
		return v
	}
	return list
}

// compareAcrossKinds orders a base64 string and bytes, or an array of keys and a link. Like
// gstate, it reads only a prefix of found that is longer than given.
func compareAcrossKinds(found, given any) (by int, comparable bool) {
	switch given := given.(type) {
	case Bytes:
		text, isString := found.(string)
		prefix := text[:min(len(text), len(plain(given).(string))+4)]
		data, err := base64.StdEncoding.DecodeString(prefix)
		return cmp.Compare(Bytes(data), given), isString && err == nil && len(text)%4 == 0 && plain(Bytes(data)) == prefix
	case Link:
		list, isArray := found.([]any)
		var keys Path
		for _, element := range list[:min(len(list), len(given.Path())+1)] {
			key, isString := element.(string)
			keys, isArray = append(keys, key), isArray && isString
		}
		return keys.compare(given.Path()), isArray
	}
	return 0, false
}

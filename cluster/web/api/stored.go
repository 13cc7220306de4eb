package api

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"

	"example.com/gstate/tree"
)

// largeUnsignedDigits is the length of the string that stores an unsigned integer above the int64 range.
const largeUnsignedDigits = 20

// unmarshalStored is json.Unmarshal, but leaves to tree.Value.Decode the stored forms that encoding/json refuses.
// Decode cannot take the whole text, because it treats interfaces and raw messages differently.
func unmarshalStored(text []byte, v any) error {
	if !mayHaveStoredForm(text) {
		return json.Unmarshal(text, v) // the option below costs a call for each value
	}
	stored := jsonv2.UnmarshalFromFunc(func(decoder *jsontext.Decoder, dst any) error {
		next := bytes.TrimLeft(text[decoder.InputOffset():], ",: \t\r\n")
		if !isStoredForm(next, dst) {
			return errors.ErrUnsupported
		}
		raw, err := decoder.ReadValue()
		if err != nil {
			return err
		}
		value, err := tree.ParseJSON(raw)
		if err != nil {
			return err
		}
		return value.Decode(dst)
	})
	return jsonv2.Unmarshal(text, v, json.DefaultOptionsV1(), jsonv2.WithUnmarshalers(stored))
}

// mayHaveStoredForm reports whether text has the key of a special form, or a string like a large unsigned integer.
func mayHaveStoredForm(text []byte) bool {
	for i, c := range text {
		if c == '"' && (bytes.HasPrefix(text[i:], []byte(`"_"`)) || startsWithLargeUnsigned(text[i:])) {
			return true
		}
	}
	return false
}

// isStoredForm reports whether text begins with a form that tree.ValueOf gives to the type that dst points to.
func isStoredForm(text []byte, dst any) bool {
	object := bytes.HasPrefix(text, []byte("{"))
	switch dst.(type) {
	case *tree.Value: // its UnmarshalJSON refuses links
		return true
	case *tree.Path:
		return object
	case jsonv2.UnmarshalerFrom, json.Unmarshaler, encoding.TextUnmarshaler:
		return false
	}
	v := reflect.ValueOf(dst).Elem()
	if v.Kind() == reflect.Slice {
		return object && v.Type().Elem().Kind() == reflect.Uint8
	}
	return v.CanUint() && startsWithLargeUnsigned(text)
}

func startsWithLargeUnsigned(text []byte) bool {
	const end = 1 + largeUnsignedDigits
	if len(text) <= end || text[0] != '"' || text[end] != '"' {
		return false
	}
	return tree.StringValue(string(text[1:end])).IsNumber()
}

package codec

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"reflect"
)

// HasJSONMethod reports whether t, or a pointer to t, has a method that writes or reads JSON.
func HasJSONMethod(t reflect.Type) bool { return marshalsJSON(t) || unmarshalsJSON(t) }

func marshals(t reflect.Type) bool {
	return marshalsJSON(t) || implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t)
}

func marshalsJSON(t reflect.Type) bool {
	return implements[jsonv2.MarshalerTo](t) || implements[json.Marshaler](t)
}

func unmarshalsJSON(t reflect.Type) bool {
	return implements[jsonv2.UnmarshalerFrom](t) || implements[json.Unmarshaler](t)
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

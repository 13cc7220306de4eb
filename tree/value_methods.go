package tree

import (
	"bytes"
	"encoding"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
)

// findMethods records the type's marshaling methods. It finds none for a pointer or interface,
// whose methods are found on the value that it refers to.
func (p *typePlan) findMethods() {
	// The JSON methods of time.Time only quote its text, and its text methods are faster. The type
	// is recognized by name because this package, being deterministic, does not import time.
	if p.typ.PkgPath() == "time" && p.typ.Name() == "Time" {
		p.marshal, p.unmarshal = asTime, asTime
		return
	}
	pointer := reflect.PointerTo(p.typ)
	switch {
	case implements[jsonv2.UnmarshalerFrom](pointer), implements[json.Unmarshaler](pointer):
		p.unmarshal = byJSONMethod
	case implements[encoding.TextUnmarshaler](pointer):
		p.unmarshal = byTextMethod
	}
	// Like encoding/json, MarshalJSON and MarshalText are skipped if they need an address that the value lacks, unless
	// an unmarshal method would then get a form that it cannot read. The other two are always called, as by
	// encoding/json/v2, on which their authors may rely to redact a secret.
	unmarshals := p.unmarshal != byKind
	switch {
	case implements[jsonv2.MarshalerTo](pointer):
		p.marshal, p.byPointer = byJSONMethod, !implements[jsonv2.MarshalerTo](p.typ)
	case implements[json.Marshaler](pointer):
		p.marshal, p.byPointer = byJSONMethod, unmarshals && !implements[json.Marshaler](p.typ)
	case implements[encoding.TextMarshaler](pointer):
		p.marshal, p.byPointer = byTextMethod, unmarshals && !implements[encoding.TextMarshaler](p.typ)
	case implements[encoding.TextAppender](pointer):
		p.marshal, p.byPointer = byTextMethod, !implements[encoding.TextAppender](p.typ)
	}
}

// hasMethods reports whether the type determines its own form in either direction.
func (p *typePlan) hasMethods() bool { return p.marshal != byKind || p.unmarshal != byKind }

// marshalOptions are those of encoding/json, except that invalid UTF-8 is an error.
var marshalOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))

// marshalJSON calls the JSON method of v that encoding/json would call. called is false if there is none.
func marshalJSON(v any) (text []byte, called bool, err error) {
	if marshaler, ok := v.(jsonv2.MarshalerTo); ok {
		call := &marshalToCall{MarshalerTo: marshaler}
		text, err = jsonv2.Marshal(call, marshalOptions)
		wrapper, ok := errors.AsType[*json.MarshalerError](err)
		if ok {
			err = wrapper.Err // the wrapper names marshalToCall
		}
		if !call.declined {
			return text, true, err
		}
	}
	marshaler, ok := v.(json.Marshaler)
	if !ok {
		return nil, false, nil
	}
	text, err = marshaler.MarshalJSON()
	return text, true, err
}

// marshalText calls the text method of v. called is false if there is none. Unlike encoding/json, it prefers
// MarshalText: a type that embeds a time.Time or the like inherits an AppendText that would change its stored form.
func marshalText(v any) (text []byte, called bool, err error) {
	switch v := v.(type) {
	case encoding.TextMarshaler:
		text, err = v.MarshalText()
	case encoding.TextAppender:
		text, err = v.AppendText(nil)
	default:
		return nil, false, nil
	}
	return text, true, err
}

// unmarshalJSON passes text to the JSON method of dst that encoding/json would call. called is false if there is none.
func unmarshalJSON(text []byte, dst any) (called bool, err error) {
	if unmarshaler, ok := dst.(jsonv2.UnmarshalerFrom); ok {
		call := &unmarshalFromCall{UnmarshalerFrom: unmarshaler}
		decoder := json.NewDecoder(bytes.NewBuffer(text))
		decoder.UseNumber() // encoding/json/v2 has no such option
		err = decoder.Decode(call)
		if !call.declined {
			return true, err
		}
	}
	unmarshaler, ok := dst.(json.Unmarshaler)
	if !ok {
		return false, nil
	}
	return true, unmarshaler.UnmarshalJSON(text)
}

// MarshalJSONTo and UnmarshalJSONFrom may decline a value with errors.ErrUnsupported. encoding/json checks that they
// have written or read nothing, and continues with the type's next method. In these two types that method notes the
// fact, so that the value is converted by this package's rules and not by those of encoding/json.
type (
	marshalToCall struct {
		jsonv2.MarshalerTo
		declined bool
	}
	unmarshalFromCall struct {
		jsonv2.UnmarshalerFrom
		declined bool
	}
)

func (c *marshalToCall) MarshalJSON() ([]byte, error) {
	c.declined = true
	return []byte("null"), nil
}

func (c *unmarshalFromCall) UnmarshalJSON([]byte) error {
	c.declined = true
	return nil
}

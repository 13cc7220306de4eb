package logqueue

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"time"

	"github.com/hashicorp/go-hclog"
)

// freezer detaches the arguments of a line from their caller, who may change them once the call has returned.
// It copies a value if it can, so that the logger sees the original type, and otherwise formats it.
type freezer struct {
	// size estimates the bytes that the results hold.
	size int
	// forSlog selects the text that slog's handlers would write, instead of hclog's.
	forSlog bool
}

// maxDepth ends the copy of a cyclic value.
const maxDepth = 8

// immutable has the types that contain pointers, but whose text never changes.
var immutable = map[reflect.Type]bool{
	reflect.TypeFor[time.Time]():                     true,
	reflect.TypeOf(errors.ErrUnsupported):            true,
	reflect.TypeOf(fmt.Errorf("%w", errors.New(""))): true,
}

func (f *freezer) args(args []any) []any {
	frozen := make([]any, len(args))
	for i, arg := range args {
		frozen[i] = f.freeze(arg)
	}
	return frozen
}

func (f *freezer) attrs(attrs []slog.Attr) []slog.Attr {
	frozen := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		frozen[i] = f.attr(a)
	}
	return frozen
}

func (f *freezer) attr(a slog.Attr) slog.Attr {
	f.size += len(a.Key)
	if value := a.Value.Resolve(); value.Kind() == slog.KindGroup {
		a.Value = slog.GroupValue(f.attrs(value.Group())...)
	} else {
		a.Value = slog.AnyValue(f.freeze(value.Any()))
	}
	return a
}

func (f *freezer) freeze(arg any) any {
	if arg == nil {
		return nil
	}
	value := reflect.New(reflect.TypeOf(arg)).Elem()
	value.Set(reflect.ValueOf(arg))
	before := f.size
	if f.size += int(value.Type().Size()); f.detach(value, maxDepth) {
		return value.Interface()
	}
	f.size = before
	switch arg := arg.(type) {
	case slog.Attr:
		return f.attr(arg)
	case slog.LogValuer:
		return f.attr(slog.Any("", arg)).Value // it may hide a secret that the other forms show
	case hclog.Format:
		if format, ok := arg[0].(string); ok { // an empty one has been copied
			return f.freeze(fmt.Sprintf(format, arg[1:]...))
		}
	}
	return f.format(arg)
}

// detach replaces all that v refers to by copies. It returns false if that is not possible.
func (f *freezer) detach(v reflect.Value, depth int) bool {
	if immutable[v.Type()] {
		if v.Kind() == reflect.Pointer && !v.IsNil() { // one of the errors
			f.size += len(v.Interface().(error).Error())
		}
		return true
	}
	switch v.Kind() {
	case reflect.String:
		f.size += v.Len()
	case reflect.Struct:
		for _, field := range v.Fields() {
			if !f.detach(field, depth) {
				return false
			}
		}
	case reflect.Array:
		return f.detachElements(v, depth)
	case reflect.Slice, reflect.Map, reflect.Pointer, reflect.Interface:
		return v.IsNil() || v.CanSet() && depth > 0 && f.detachReference(v, depth-1)
	case reflect.Chan, reflect.Func, reflect.UnsafePointer:
		return v.IsZero()
	}
	return true
}

func (f *freezer) detachElements(v reflect.Value, depth int) bool {
	if v.Type().Elem().Kind() <= reflect.Complex128 { // booleans and numbers
		return true
	}
	for i := range v.Len() {
		if !f.detach(v.Index(i), depth) {
			return false
		}
	}
	return true
}

// detachReference is detach for a slice, map, pointer or interface that is not nil.
func (f *freezer) detachReference(v reflect.Value, depth int) bool {
	ok := true
	clone := func(original reflect.Value) reflect.Value {
		c := reflect.New(original.Type()).Elem()
		c.Set(original)
		f.size += int(c.Type().Size())
		ok = ok && f.detach(c, depth)
		return c
	}
	switch v.Kind() {
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		f.size += v.Len() * int(v.Type().Elem().Size())
		return f.detachElements(v, depth)
	case reflect.Map:
		m := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, element := range v.Seq2() {
			m.SetMapIndex(clone(key), clone(element))
		}
		v.Set(m)
	case reflect.Pointer:
		if v.NumMethod() > 0 { // the methods may guard the fields with a lock
			return false
		}
		v.Set(clone(v.Elem()).Addr())
	default:
		v.Set(clone(v.Elem()))
	}
	return ok
}

// format returns a value that prints as arg does now.
func (f *freezer) format(arg any) any {
	v := formatted{text: f.text(arg)}
	f.size += len(v.text)
	if err, ok := arg.(error); ok {
		message := fmt.Sprint(err)
		f.size += len(message)
		return formattedError{message, v.text, err}
	}
	if reflect.ValueOf(arg).Kind() == reflect.Pointer && !marshals(arg) {
		if _, ok := arg.(fmt.Stringer); ok { // only its method is known to be safe for concurrent use
			return v.text
		}
	}
	var err error
	if v.json, err = json.Marshal(arg); err != nil {
		return v.text
	}
	f.size += len(v.json)
	return v
}

// text returns the form of arg for a text log. A value that marshals itself is read only by its
// methods, which may hide a secret or take a lock.
func (f *freezer) text(arg any) string {
	var prints bool
	switch arg.(type) {
	case error, fmt.Stringer, fmt.Formatter:
		prints = true
	}
	if marshaler, ok := arg.(encoding.TextMarshaler); ok && (f.forSlog || !prints) {
		return marshaled(marshaler.MarshalText())
	}
	if appender, ok := arg.(encoding.TextAppender); ok && (f.forSlog || !prints) {
		return marshaled(appender.AppendText(nil))
	}
	if _, ok := arg.(jsonv2.MarshalerTo); ok && !prints {
		return marshaled(json.Marshal(arg))
	}
	if marshaler, ok := arg.(json.Marshaler); ok && !prints {
		return marshaled(marshaler.MarshalJSON())
	}
	if f.forSlog {
		return fmt.Sprintf("%+v", arg)
	}
	return fmt.Sprint(arg)
}

func marshaled(text []byte, err error) string {
	if err != nil {
		return "!ERROR:" + err.Error() // as in slog
	}
	return string(text)
}

func marshals(arg any) bool {
	switch arg.(type) {
	case jsonv2.MarshalerTo, json.Marshaler, encoding.TextMarshaler, encoding.TextAppender:
		return true
	}
	return false
}

// formatted has the forms of a value for a text log and for a JSON log.
type formatted struct {
	text string
	json []byte
}

func (v formatted) String() string               { return v.text }
func (v formatted) MarshalJSON() ([]byte, error) { return v.json, nil }

// formattedError has the text of an error, and matches what that error matches.
type formattedError struct {
	// detailed is the text for %+v, which may include a stack.
	text, detailed string
	original       error
}

func (e formattedError) Error() string { return e.text }
func (e formattedError) Unwrap() error { return e.original }

// Format implements fmt.Formatter.
func (e formattedError) Format(out fmt.State, verb rune) {
	text := e.text
	if verb == 'v' && out.Flag('+') {
		text = e.detailed
	}
	fmt.Fprintf(out, fmt.FormatString(out, verb), text)
}

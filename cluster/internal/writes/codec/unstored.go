package codec

import "reflect"

// RestoreUnstored gives value the parts of original that no stored form has: unexported fields and those with the tag
// json:"-". It shares them with original.
//
// roundTrip is original, encoded and decoded, and value is such a round trip over which something else may have been
// decoded. A marshal method can store an unexported field too, so a field is restored only if the round trip has lost it,
// and value has it as roundTrip does. The elements of a map or slice are restored only if the whole collection is as in roundTrip.
func RestoreUnstored[T any](value *T, roundTrip, original T) {
	restore(reflect.ValueOf(value).Elem(), reflect.ValueOf(&roundTrip).Elem(), reflect.ValueOf(&original).Elem())
}

// restore implements RestoreUnstored for addressable values of one type.
func restore(v, roundTrip, original reflect.Value) {
	if original.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		restoreStruct(v, roundTrip, original)
	case reflect.Pointer:
		if !v.IsNil() && !roundTrip.IsNil() {
			restore(v.Elem(), roundTrip.Elem(), original.Elem())
		}
	case reflect.Array, reflect.Slice:
		if v.Len() != original.Len() || v.Kind() == reflect.Slice && !equal(v, roundTrip) {
			return
		}
		for i := range v.Len() {
			restore(v.Index(i), roundTrip.Index(i), original.Index(i))
		}
	case reflect.Map:
		if !equal(v, roundTrip) {
			return
		}
		for key, element := range v.Seq2() {
			was := original.MapIndex(key)
			if was.IsValid() {
				restored := settable(element)
				restore(restored, settable(element), settable(was))
				v.SetMapIndex(key, restored)
			}
		}
	}
}

func restoreStruct(v, roundTrip, original reflect.Value) {
	if isOpaque(v.Type()) { // its fields only make sense together
		if isLost(v, roundTrip, original) {
			v.Set(original)
			new(cloner).detach(v, false)
		}
		return
	}
	for i := range v.NumField() {
		field, tripped, was := settableField(v, i), settableField(roundTrip, i), settableField(original, i)
		declared := v.Type().Field(i)
		inner := embeddedStruct(declared)
		switch {
		case isStored(declared) && (inner == nil || hasForm(inner)):
			restore(field, tripped, was)
		case isLost(field, tripped, was):
			field.Set(was)
		}
	}
}

// isLost reports whether the round trip has changed a part of the original, and v has kept the changed part.
func isLost(v, roundTrip, original reflect.Value) bool {
	return !original.IsZero() && equal(v, roundTrip) && !equal(roundTrip, original)
}

func equal(a, b reflect.Value) bool { return reflect.DeepEqual(a.Interface(), b.Interface()) }

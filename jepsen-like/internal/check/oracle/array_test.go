package oracle

import "testing"

func TestArrayOperationsNeedIndexesBelowTheLimit(t *testing.T) {
	array := Path{"a"}
	for key, want := range map[string]string{
		"9":                    "",
		"4611686018427387903":  "",
		"4611686018427387904":  WrongKind, // 2^62
		"99999999999999999999": WrongKind,
		"01":                   WrongKind,
	} {
		for kind, operand := range map[string]any{"append": "x", "union": []any{"x"}, "difference": []any{"x"}, "remove-at": int64(0)} {
			outcome := State{}.Apply(Transaction{Then: []Clause{
				{Kind: "set", Path: array, Value: Value{V: []any{"first"}}},
				{Kind: "set", Path: array.Child(key), Value: Value{V: "last"}},
				{Kind: kind, Path: array, Value: Value{V: operand}},
			}}, 1)
			if outcome.Code != want {
				t.Errorf("%s on an array with the key %s: got code %q, want %q", kind, key, outcome.Code, want)
			}
		}
	}
}

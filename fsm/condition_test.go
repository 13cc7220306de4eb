package fsm

import (
	"testing"

	"example.com/gstate/tree"
)

func TestEqualsConditionAgreesWithTheValue(t *testing.T) {
	values := append(plainValues, allValues...)
	values = append(values, `{"0":1,"1":2}`, `{"a":{"0":{"b":1},"1":2}}`, `[2,1]`, `{"b":1}`, `{"a":1,"b":1}`, `1.5`, `""`, `false`)
	for _, stored := range values {
		edit := tree.New().Edit()
		if err := edit.Set(tree.Path{"x"}, parseValue(t, stored)); err != nil {
			t.Fatal(err)
		}
		item, _ := edit.Get(tree.Path{"x"})
		for _, asked := range values {
			value := parseValue(t, asked)
			if got, want := equalsValue(item, value), item.Value().Equal(value); got != want {
				t.Errorf("%s holds %s: %t, want %t", stored, asked, got, want)
			}
		}
	}
}

package preserve_test

import (
	"reflect"
	"testing"

	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

func TestRewriteDropsAFieldOfEveryElementInFewTrials(t *testing.T) {
	list := func(fields ...string) tree.Value {
		elements := make([]map[string]int, 200)
		for i := range elements {
			elements[i] = map[string]int{"id": i + 1}
			for _, field := range fields {
				elements[i][field] = 1
			}
		}
		return valueOf(t, reflect.ValueOf(elements))
	}
	trials := 0
	got := preserve.Rewrite(list("a", "former", "z"), list(), list("new"), func(v tree.Value) bool {
		trials++
		for _, element := range v.Elements() {
			if _, overrides := element.Get("former"); overrides {
				return false
			}
		}
		return true
	})
	if !got.Equal(list("a", "new", "z")) || trials >= 200 {
		t.Errorf("after %d trials, got %.200s", trials, got)
	}
}

package protocol

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
)

func TestAuditActionOfAnyTextIsValid(t *testing.T) {
	for _, text := range []string{"", "\xff\n", strings.Repeat("é", 5000), strings.Repeat("\x80", 5000)} {
		arguments := map[string]string{}
		for i := range 20 {
			arguments[fmt.Sprint(i, text)] = text
		}
		want := NewAction(math.MaxUint64, text, arguments)
		if got, err := DecodeCommand(EncodeAction(KindAudit, "", want)); err != nil || !reflect.DeepEqual(got.Actions, []Action{want}) {
			t.Errorf("%.10q: got %v, %v", text, got, err)
		}
	}
	for _, a := range []Action{{}, {Name: "\xff"}, {Name: "x", Arguments: map[string]string{"a": strings.Repeat("x", maxActionBytes)}}} {
		if _, err := DecodeCommand(EncodeAction(KindAudit, "", a)); err == nil {
			t.Errorf("%.20v was accepted", a)
		}
	}
}

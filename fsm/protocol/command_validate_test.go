package protocol

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

// wrapped returns v inside the given levels of arrays and objects, each of which has a shallow child too.
func wrapped(v tree.Value, levels int) tree.Value {
	for level := range levels {
		if level%2 == 0 {
			v = tree.ArrayValue(v, tree.NullValue())
		} else {
			v = tree.ObjectValue(map[string]tree.Value{"a": {}, "b": v})
		}
	}
	return v
}

// The decoder checks a path and a value separately, so only their combined depth is left to the validation after it.
func TestDecodedCommandsAreRejectedLikeOthers(t *testing.T) {
	accepted, rejected := 0, 0
	for kind := range OperationKind(len(operationKinds) + 1) {
		for _, keys := range []int{0, 1, 30, tree.MaxDepth - 1, tree.MaxDepth} {
			for levels := max(tree.MaxDepth-keys-2, 0); levels <= min(tree.MaxDepth-keys+1, tree.MaxDepth); levels++ {
				for _, innermost := range []tree.Value{tree.IntValue(1), tree.ArrayValue()} {
					o := Operation{Kind: kind, Path: slices.Repeat(tree.Path{"k"}, keys), Value: wrapped(innermost, levels)}
					conditions := []Condition{{Kind: CondEquals, Path: o.Path, Value: o.Value}}
					for _, transaction := range []Transaction{
						{Conditions: conditions, Operations: []Operation{o}},
						{Else: []Operation{o}, HasElse: true},
						{Operations: []Operation{{Kind: OpOnLeave, Path: tree.Path{"a"}, Leave: []Operation{o}}}},
					} {
						if len(transaction.Conditions) == 0 && !kind.AllowedOnLeave() {
							continue // the decoder may reject it first
						}
						want := transaction.Validate()
						if _, got := DecodeCommand(transactionCommand(Header{1, 1, 1}, transaction)); fmt.Sprint(got) != fmt.Sprint(want) {
							t.Errorf("%v of %d levels at %d keys: got %v, want %v", kind, levels, keys, got, want)
						}
						if want == nil {
							accepted++
						} else {
							rejected++
						}
					}
				}
			}
		}
	}
	if accepted == 0 || rejected == 0 {
		t.Errorf("%d commands are valid and %d invalid, want some of each", accepted, rejected)
	}
}

func TestNoByteOfABodyCostsMoreThanItsBound(t *testing.T) {
	emptyKeys := make(tree.Path, tree.MaxDepth)
	for name, transaction := range map[string]Transaction{
		"operations": {Operations: slices.Repeat([]Operation{{Kind: OpPersist}}, MaxOperations)},
		"keys":       {Operations: slices.Repeat([]Operation{{Kind: OpDelete, Path: emptyKeys}}, 100)},
		"arrays":     {Operations: []Operation{{Kind: OpSet, Value: tree.ArrayValue(slices.Repeat([]tree.Value{tree.ArrayValue()}, 1000)...)}}},
		"link":       {Operations: []Operation{{Kind: OpSet, Value: tree.LinkValue(emptyKeys)}}},
		"conditions": {Conditions: slices.Repeat([]Condition{{Kind: CondMissing}}, MaxOperations)},
		"everything": everyCommand(t).Transaction,
	} {
		body := AppendBody(nil, transaction)
		if cost := estimateBody(body).Cost; cost > int64(len(body))*maxCostPerByte {
			t.Errorf("%s: %d bytes cost %d", name, len(body), cost)
		}
	}
}

// Decoding nested on-leave operations recursively could overflow the stack.
func TestNestedOnLeaveOperationsAreNotDecoded(t *testing.T) {
	deep := []Operation{{Kind: OpDelete, Path: tree.Path{"a"}}}
	for range 3 {
		deep = []Operation{{Kind: OpOnLeave, Path: tree.Path{"a"}, Leave: deep}}
	}
	if _, err := EncodeBody(Transaction{Operations: deep}); err == nil {
		t.Error("they are encoded")
	}
	if _, err := DecodeCommand(applyCommand(Header{1, 1, 1}, nil, deep)); err == nil {
		t.Error("they are decoded")
	}
	many := bytes.Repeat([]byte{byte(OpOnLeave), 1, 1, 'a', 1}, MaxCommandBytes/8)
	body := slices.Concat([]byte{0, 1}, many, []byte{0})
	if _, err := DecodeCommand(AppendCommand(nil, KindApply, Header{1, 1, 1}, body)); err == nil {
		t.Error("a million of them are decoded")
	}
}

func TestLeaderZonesAreValidated(t *testing.T) {
	for zones, want := range map[string]string{
		"west,":                 "empty",
		"west, east":            "only ASCII",
		"we\x1bst":              "only ASCII",
		"west,east,west":        "twice",
		"west,none":             "reserved",
		"a,b,c,d,e,f,g,h,i":     "at most 8",
		strings.Repeat("z", 64): "limit is 63",
	} {
		err := write(OpSettings, Settings{LeaderZones: zones}.Value()).Validate()
		if !errors.Is(err, tree.ErrInvalid) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "leader_zones") {
			t.Errorf("%q gives %v, want an error with %q", zones, err, want)
		}
	}
}

package client

import (
	"encoding/json"
	"errors"
	"math"
	"testing"
	"time"

	"example.com/gstate/tree"
)

func TestTransactionIsEncodedAsByMarshal(t *testing.T) {
	transactions := []Transaction{{}, {Else: []Op{}}, {If: []Condition{{}}, Then: []Op{{}}}}
	paths := []tree.Path{nil, {""}, {"a", "b.c"}, {"_"}, {"\xff"}, {"\n"}, {"\x7f"}, {`"`}, {`\`}, {"<"}, {">"}, {"&"}, {"é\u2028"}}
	values := []any{
		nil, 1, 2.0, "{", "<&>\n\u2028", []byte{1}, tree.Path{"a"}, map[string]any{"b": []int{1}, "a": struct{}{}},
		json.RawMessage(` { "a" : "<" } `), json.RawMessage(`1,"x":2`), json.RawMessage(nil), math.NaN(), tree.FloatValue(math.Inf(1)), func() {},
	}
	for _, path := range paths {
		for _, v := range values {
			transactions = append(transactions, Transaction{Then: []Op{Put(path, v)}}, Transaction{
				If:   []Condition{Equals(path, v), Unmodified(path, 7), Matches(tree.Subtree(path), v)},
				Then: []Op{Union(path, v), Expire(path, time.Second), KeepWhile(path, path)},
				Else: []Op{OnLeave(path, Set(path, v), Delete(path)), RemoveAt(path, 1)},
			})
		}
	}
	for _, transaction := range transactions {
		got, err := transaction.encode()
		want, wantErr := json.Marshal(transaction)
		if (err == nil) != (wantErr == nil) || errors.Is(err, tree.ErrInvalid) != errors.Is(wantErr, tree.ErrInvalid) || err == nil && string(got) != string(want) {
			t.Errorf("got %s, %v, want %s, %v", got, err, want, wantErr)
		}
	}
}

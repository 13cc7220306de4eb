package writes

import (
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func paths(list []tree.Path) string { return fmt.Sprintf("%q", list) }

func TestAccessNamesAllThatATransactionReadsAndWrites(t *testing.T) {
	shape, err := tree.ParseQuery([]byte(`{"a": 1}`))
	if err != nil {
		t.Fatal(err)
	}
	path := func(keys ...string) tree.Path { return keys }
	for _, test := range []struct {
		name          string
		transaction   cluster.Transaction
		reads, writes string
	}{
		{"conditions", cluster.Transaction{If: []cluster.Condition{
			cluster.Exists(path("a")), cluster.Missing(path("b")), cluster.Unmodified(path("c"), 1), cluster.ItemUnmodified(path("d"), 1),
			cluster.Equals(path("e"), 1), cluster.Held(path("f"), 1),
		}}, `["a" "b" "c" "d" "e" "f"]`, `[]`},
		{"a query for a whole value", cluster.Transaction{If: []cluster.Condition{cluster.Matches(tree.Subtree(path("a", "b")), 1)}}, `["a.b"]`, `[]`},
		{"a query that may go through links", cluster.Transaction{If: []cluster.Condition{cluster.Matches(shape.At(path("a")), 1)}}, `[""]`, `[]`},
		{"both ways", cluster.Transaction{Then: []cluster.Op{cluster.Set(nil, 1), cluster.Remove(path("a"))}, Else: []cluster.Op{cluster.Add(path("b"), 1)}},
			`[]`, `["" "a" "b"]`},
		{"conditions of an operation", cluster.Transaction{Then: []cluster.Op{cluster.Set(path("a"), 1).If(cluster.Exists(path("b")))}}, `["b"]`, `["a"]`},
		{"the item that was just written", cluster.Transaction{Then: []cluster.Op{cluster.Create(path("a"), 1), cluster.Expire(cluster.Written, time.Hour)}}, `[]`, `["a"]`},
		{"a keeper", cluster.Transaction{Then: []cluster.Op{cluster.KeepWhile(path("a"), path("b"))}}, `["b"]`, `["a"]`},
		{"what is made later", cluster.Transaction{Then: []cluster.Op{
			cluster.OnLeave(path("a"), cluster.Set(path("b"), 1), cluster.KeepWhile(path("b"), path("c"))),
		}}, `["c"]`, `["a" "b" "b"]`},
	} {
		reads, writes := test.transaction.Access()
		if paths(reads) != test.reads || paths(writes) != test.writes {
			t.Errorf("%s: reads %s and writes %s, want %s and %s", test.name, paths(reads), paths(writes), test.reads, test.writes)
		}
	}
}

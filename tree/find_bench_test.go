package tree_test

import (
	"fmt"
	"testing"

	"example.com/gstate/tree"
)

// BenchmarkFindScan searches 10,000 records, of which 10 match, for a stored field and for an omitted one.
func BenchmarkFindScan(b *testing.B) {
	type tagged struct {
		Blocked bool   `json:"blocked,omitempty"`
		OwnerID int    `json:"ownerID"`
		Tenant  string `json:"tenant"`
	}
	type untagged struct {
		Blocked bool `json:",omitempty"`
		OwnerID int
		Tenant  string
	}
	benchmarkScan[tagged](b, "tagged", 'a', "blocked", "ownerID", "tenant")
	benchmarkScan[untagged](b, "untagged", 'A', "Blocked", "OwnerID", "Tenant")
}

func benchmarkScan[T any](b *testing.B, name string, a rune, blocked, owner, tenant string) {
	for _, width := range []int{8, 30} {
		edit, path := tree.New().Edit(), tree.Path{"records"}
		for i := range 10_000 {
			record := map[string]tree.Value{owner: tree.IntValue(int64(i)), tenant: tree.StringValue(fmt.Sprint("t", i%1000))}
			for j := range width - len(record) {
				record[fmt.Sprintf("%cfield%d", a+rune(j*26/width), j)] = tree.IntValue(int64(j))
			}
			if i%1000 == 0 {
				record[blocked] = tree.BoolValue(true)
			}
			err := edit.Set(path.Child(fmt.Sprint("k", i)), tree.ObjectValue(record))
			if err != nil {
				b.Fatal(err)
			}
		}
		records := edit.Tree()
		query, _ := tree.IndexQueryFor[T](path, tenant)
		for _, c := range []struct {
			name    string
			search  tree.Search
			indexes []tree.Index
		}{
			{"stored", tree.Search{Where: tree.Field(tenant).Equals("t7")}, nil},
			{"omitted", tree.Search{Where: tree.Field(blocked).Equals(true)}, nil},
			{"sorted", tree.Search{OrderBy: owner, Limit: 10}, nil},
			{"indexed", tree.Search{Where: tree.Field(tenant).Equals("t7")}, []tree.Index{tree.IndexOf(query.Result(records), records)}},
		} {
			b.Run(fmt.Sprintf("%s/fields=%d/%s", name, width, c.name), func(b *testing.B) {
				for b.Loop() {
					page, _, err := tree.Find[T](records, path, c.search, c.indexes...)
					if err != nil || len(page) != 10 {
						b.Fatal(len(page), err)
					}
				}
			})
		}
	}
}

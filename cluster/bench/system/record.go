package system

import (
	"context"
	"encoding/json"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// record is a typical struct of a service: eight fields, and about 169 bytes of JSON.
type record struct {
	Name    string  `json:"name"`
	Email   string  `json:"email"`
	Age     int     `json:"age"`
	Active  bool    `json:"active"`
	Score   float64 `json:"score"`
	Team    string  `json:"team"`
	Created string  `json:"created"`
	Logins  int     `json:"logins"`
}

func newRecord(n int) record {
	return record{
		fmt.Sprint("User ", n), fmt.Sprintf("user%d@example.org", n), 18 + n%60, n%2 == 1,
		float64(n) / 7, fmt.Sprint("team-", n%100), fmt.Sprintf("2026-01-02T03:04:%02dZ", n%60), n % 1000,
	}
}

// nestedRecord also has eight fields, of which one is a struct and one a slice of two strings.
type nestedRecord struct {
	Name    string   `json:"name"`
	Email   string   `json:"email"`
	Age     int      `json:"age"`
	Active  bool     `json:"active"`
	Score   float64  `json:"score"`
	Created string   `json:"created"`
	Address address  `json:"address"`
	Tags    []string `json:"tags"`
}

type address struct {
	City string `json:"city"`
	Zip  int    `json:"zip"`
}

// WriteRecord stores the record with the given number at key, and blocks as [Member].Write does.
// Records with consecutive numbers differ in every field. gstate stores each field as an item, and the
// other systems store the JSON text.
func WriteRecord(ctx context.Context, m Member, key string, n int) error {
	return writeStruct(ctx, m, key, newRecord(n))
}

// WriteNestedRecord is like [WriteRecord], for a record that contains a struct and a slice of two strings.
func WriteNestedRecord(ctx context.Context, m Member, key string, n int) error {
	r := newRecord(n)
	return writeStruct(ctx, m, key, nestedRecord{
		r.Name, r.Email, r.Age, r.Active, r.Score, r.Created,
		address{fmt.Sprint("City ", n%1000), 10_000 + n%90_000}, []string{r.Team, fmt.Sprint("role-", n%10)},
	})
}

// WriteFields is like [WriteRecord], for a record with the given fields.
func WriteFields(ctx context.Context, m Member, key string, fields map[string]any) error {
	return writeStruct(ctx, m, key, fields)
}

func writeStruct[T any](ctx context.Context, m Member, key string, value T) error {
	if g, ok := m.(gstate); ok {
		_, err := cluster.NewMap[T](g.node, tree.Path{prefix}).Put(ctx, key, value)
		return err
	}
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return m.Write(ctx, key, string(text))
}

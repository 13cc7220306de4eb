package typed

import (
	"encoding/json"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/tree"
)

// BenchmarkGoValues compares the conversions of an eight-field struct with encoding/json.
func BenchmarkGoValues(b *testing.B) {
	type account struct {
		ID      int64     `json:"id"`
		Name    string    `json:"name"`
		Email   string    `json:"email"`
		Active  bool      `json:"active"`
		Balance float64   `json:"balance"`
		Logins  int       `json:"logins"`
		Tags    []string  `json:"tags"`
		Created time.Time `json:"created"`
	}
	record := account{4711, "Anna Example", "anna@example.com", true, 12.5, 41, []string{"admin", "beta"}, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}
	text, err := json.Marshal(record)
	if err != nil {
		b.Fatal(err)
	}
	accounts := cluster.NewMap[account](scenarios.OpenReal(b, 1, nil)[0], tree.Path{"accounts"})
	if _, err := accounts.Put(b.Context(), "anna", record); err != nil {
		b.Fatal(err)
	}
	for _, test := range []struct {
		name string
		run  func() error
	}{
		{"Map.Get", func() error { _, err := accounts.Get("anna"); return err }},
		{"json.Unmarshal", func() error { return json.Unmarshal(text, new(account)) }},
		{"tree.ValueOf", func() error { _, err := tree.ValueOf(record); return err }},
		{"json.Marshal", func() error { _, err := json.Marshal(record); return err }},
	} {
		b.Run(test.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := test.run(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

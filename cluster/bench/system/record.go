package system

import (
	"context"
	"encoding/json"
	"fmt"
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

// WriteRecord stores the record with the given number at key, and blocks as [Member].Write does.
// gstate stores each field as an item, and the other systems store the JSON text.
func WriteRecord(ctx context.Context, m Member, key string, n int) error {
	r := record{
		fmt.Sprint("User ", n), fmt.Sprintf("user%d@example.org", n), 18 + n%60, n%2 == 1,
		float64(n) / 7, fmt.Sprint("team-", n%100), "2026-01-02T03:04:05Z", n % 1000,
	}
	if g, ok := m.(gstate); ok {
		_, err := g.node.Put(ctx, keyPath(key), r)
		return err
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return m.Write(ctx, key, string(text))
}

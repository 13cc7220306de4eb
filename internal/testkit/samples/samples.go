// Package samples generates the records whose memory the manual lists, for tests and benchmarks.
package samples

import (
	"fmt"
	"strings"
)

// Shape is a kind of record.
type Shape struct {
	Name string
	// Record returns the record with a number. Records with consecutive numbers differ in every leaf.
	Record func(n int) map[string]any
}

// Wide returns shapes of 400 bytes to 3 kB of JSON.
func Wide() []Shape {
	return []Shape{
		{"24 fields", func(n int) map[string]any { return flat(n, 24) }},
		{"40 fields", func(n int) map[string]any { return flat(n, 40) }},
		{"60 fields", func(n int) map[string]any { return flat(n, 60) }},
		{"8 lines", func(n int) map[string]any { return order(n, 8) }},
		{"20 lines", func(n int) map[string]any { return order(n, 20) }},
		{"30 lines", func(n int) map[string]any { return order(n, 30) }},
		{"profile", profile},
		{"1 kB of text", func(n int) map[string]any {
			record := flat(n, 8)
			record["text"] = strings.Repeat(fmt.Sprintf("%07d ", n), 128)
			return record
		}},
	}
}

func flat(n, fields int) map[string]any {
	record := make(map[string]any, fields)
	for i := range fields {
		key := fmt.Sprintf("field_%02d", i)
		if i%2 == 0 {
			record[key] = 1000 + (n+i)%9000
		} else {
			record[key] = fmt.Sprintf("value-%04d", (n+i)%10_000)
		}
	}
	return record
}

func profile(n int) map[string]any {
	address, tags := flat(n, 6), make([]any, 10)
	address["position"] = flat(n, 2)
	for i := range tags {
		tags[i] = fmt.Sprintf("tag-%04d", (n+i)%10_000)
	}
	record := flat(n, 30)
	record["home"], record["work"], record["settings"], record["tags"] = address, address, flat(n, 12), tags
	return record
}

func order(n, length int) map[string]any {
	lines := make([]any, length)
	for i := range lines {
		k := 1000 + (n+i)%9000
		lines[i] = map[string]any{
			"sku": fmt.Sprint("SKU-", k), "name": fmt.Sprint("Product number ", k), "quantity": 1 + k%9, "price": k, "discount": k % 10,
		}
	}
	record := flat(n, 8)
	record["address"], record["lines"] = flat(n, 4), lines
	return record
}

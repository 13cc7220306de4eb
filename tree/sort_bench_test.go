package tree_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"example.com/gstate/tree"
)

// These benchmarks use only exported names, so that they also run on an earlier release.

type signup struct {
	Team    string     `json:"team"`
	Created time.Time  `json:"created"`
	Email   string     `json:"email"`
	Address netip.Addr `json:"address"`
	Price   price      `json:"price"`
}

// price is stored as a quoted number.
type price struct{ amount float64 }

func (p price) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%.2f", p.amount), nil }

func (p price) Compare(other price) int { return cmp.Compare(p.amount, other.amount) }

func (p *price) UnmarshalText(text []byte) (err error) {
	p.amount, err = strconv.ParseFloat(string(text), 64)
	return err
}

var signupsPath = tree.Path{"signups"}

func createdAt(rank int) time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(rank) * 61_234_567_891)
}

func shuffledRanks(n int) []int { return rand.New(rand.NewPCG(1, 2)).Perm(n) }

// treeOfRanks returns a tree that has one record for each rank, in key order.
func treeOfRanks(b *testing.B, ranks []int, record func(rank int) any) *tree.Tree {
	edit := tree.New().Edit()
	for i, rank := range ranks {
		v, err := tree.ValueOf(record(rank))
		if err == nil {
			err = edit.Set(signupsPath.Child(fmt.Sprintf("a%07d", i)), v)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	return edit.Tree()
}

// perRecord runs f as a benchmark, and reports its time for each of n records.
func perRecord(b *testing.B, name string, n int, f func() error) {
	b.Run(name, func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if err := f(); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(b.Elapsed())/float64(b.N)/float64(n), "ns/record")
	})
}

func buildIndex(t *tree.Tree, fields ...string) func() error {
	return func() error {
		q, err := tree.IndexQueryFor[any](signupsPath, fields...)
		tree.IndexOf(q.Result(t), t)
		return err
	}
}

func findPage[T any](t *tree.Tree, search tree.Search) func() error {
	return func() error {
		_, _, err := tree.Find[T](t, signupsPath, search)
		return err
	}
}

func BenchmarkSortRecords(b *testing.B) {
	const n = 100_000
	t := treeOfRanks(b, shuffledRanks(n), func(rank int) any {
		return signup{
			Team: fmt.Sprint("team-", rank%100), Created: createdAt(rank), Email: fmt.Sprintf("user-%06d@example.com", rank),
			Address: netip.AddrFrom4([4]byte{10, byte(rank >> 16), byte(rank >> 8), byte(rank)}), Price: price{float64(rank) / 100},
		}
	})
	perRecord(b, "index on team and time", n, buildIndex(t, "team", "created"))
	perRecord(b, "index on email", n, buildIndex(t, "email"))
	perRecord(b, "newest 20", n, findPage[signup](t, tree.Search{OrderBy: "created", Descending: true, Limit: 20}))
	perRecord(b, "first 20 by price", n, findPage[signup](t, tree.Search{OrderBy: "price", Limit: 20}))
	perRecord(b, "first 20 by address", n, findPage[signup](t, tree.Search{OrderBy: "address", Limit: 20}))
}

// BenchmarkSortInputs covers the inputs on which a comparison sort is fastest, or a radix sort slowest.
func BenchmarkSortInputs(b *testing.B) {
	const n = 10_000
	ranks := func(rank func(i int) int) (list []int) {
		for i := range n {
			list = append(list, rank(i))
		}
		return list
	}
	for _, input := range []struct {
		name  string
		ranks []int
	}{
		{"shuffled", shuffledRanks(n)},
		{"sorted", ranks(func(i int) int { return i })},
		{"reversed", ranks(func(i int) int { return n - i })},
		{"last is first", ranks(func(i int) int { return (i + 1) % n })},
		{"first is last", ranks(func(i int) int { return (i + n - 1) % n })},
		{"equal", ranks(func(int) int { return 1 })},
		{"three values", ranks(func(i int) int { return i % 3 })},
		{"5 records", shuffledRanks(5)},
		{"20 records", shuffledRanks(20)},
	} {
		b.Run(input.name, func(b *testing.B) {
			n, t := len(input.ranks), treeOfRanks(b, input.ranks, func(rank int) any {
				return map[string]any{
					"number": rank, "time": createdAt(rank).In(time.FixedZone("", 3600)),
					"url": fmt.Sprintf("https://example.com/signups/%0200d", rank),
				}
			})
			for _, field := range []string{"number", "time", "url"} {
				perRecord(b, field+"/index", n, buildIndex(t, field))
				perRecord(b, field+"/page", n, findPage[any](t, tree.Search{OrderBy: field, Limit: 20}))
				deep, err := tree.ParseQueryText(fmt.Sprintf("signups[order %s offset %d limit 20] $key", field, n/3))
				perRecord(b, field+"/deep page", n, func() error { deep.Eval(t); return err })
			}
		})
	}
}

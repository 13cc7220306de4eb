package system_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"testing"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// textMember keeps the last value written to it.
type textMember struct {
	system.Member
	text string
}

func (m *textMember) Write(_ context.Context, _, value string) error {
	m.text = value
	return nil
}

// leaves returns the leaves of a JSON text by their paths.
func leaves(t *testing.T, text string) map[string]any {
	t.Helper()
	var root any
	if err := json.Unmarshal([]byte(text), &root); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	all := make(map[string]any)
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, child := range value {
				walk(path+"/"+key, child)
			}
		case []any:
			for i, child := range value {
				walk(fmt.Sprint(path, "/", i), child)
			}
		default:
			all[path] = value
		}
	}
	walk("", root)
	return all
}

type recordWriter func(context.Context, system.Member, string, int) error

var recordWriters = map[string]recordWriter{"flat": system.WriteRecord, "nested": system.WriteNestedRecord}

// recordLeaves returns the leaves of the nth record.
func recordLeaves(t *testing.T, write recordWriter, n int) map[string]any {
	var m textMember
	if err := write(t.Context(), &m, "key", n); err != nil {
		t.Fatal(err)
	}
	return leaves(t, m.text)
}

func TestConsecutiveRecordsDifferInEveryLeaf(t *testing.T) {
	for name, want := range map[string]int{"flat": 8, "nested": 10} {
		for n := range 1000 {
			old, changed := recordLeaves(t, recordWriters[name], n), 0
			for path, value := range recordLeaves(t, recordWriters[name], n+1) {
				if value != old[path] {
					changed++
				}
			}
			if changed != want {
				t.Fatalf("%s record %d changes %d leaves, want %d", name, n+1, changed, want)
			}
		}
	}
}

func TestSystemsDoTheSameWork(t *testing.T) {
	for _, name := range []string{"gstate", "etcd"} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			m := write(ctx, t, open(t, system.All()[name]), "key", "one")
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			read := func(from system.Client, key string) string {
				t.Helper()
				value, err := from.Read(ctx, key)
				if err != nil {
					t.Fatalf("reading %q: %v", key, err)
				}
				return value
			}

			for key, write := range recordWriters {
				must(write(ctx, m, key, 1))
				must(write(ctx, m, key, 2))
				if got, want := leaves(t, read(m, key)), recordLeaves(t, write, 2); !maps.Equal(got, want) {
					t.Errorf("the %s record is %v, want %v", key, got, want)
				}
			}

			client, err := m.(system.Server).Connect()
			must(err)
			must(client.Write(ctx, "key", "two"))
			if direct, remote := read(m, "key"), read(client, "key"); direct != "two" || remote != "two" {
				t.Errorf("after the client's write, the member reads %q and the client %q", direct, remote)
			}
			must(client.Close())

			expirer := m.(system.Expirer)
			leased := map[string]func(time.Duration) system.WriteFunc{"exact": expirer.ExactTTL, "cheap": expirer.CheapTTL}
			for key, withTTL := range leased {
				write := withTTL(time.Hour)
				for _, want := range []string{"created", "overwritten"} {
					must(write(ctx, key, want))
					if got := read(m, key); got != want {
						t.Errorf("%q is %q, want %q", key, got, want)
					}
				}
				must(withTTL(time.Second)(ctx, key, "expiring"))
			}
			for key := range leased {
				for read(m, key) != "" { // fails at the deadline if the key does not expire
					time.Sleep(50 * time.Millisecond)
				}
			}
		})
	}
}

package tree

import (
	"math/rand"
	"slices"
	"strings"
	"testing"
)

// prefixTestKeys returns keys that are easy to confuse: indexes mixed with names, prefixes of other keys,
// zero bytes, and keys that differ only after the bytes that the search index encodes.
func prefixTestKeys(random *rand.Rand) []string {
	long := strings.Repeat("9", 130)
	keys := []string{"0", "00", "01", "9", "10", "1234567", "12345678", "12345679", "123456780", long, long + "1", long + "2"}
	prefix := strings.Repeat("common/", random.Intn(4)*random.Intn(5))
	for range 300 {
		key := []byte(prefix)
		for range 1 + random.Intn(12) {
			key = append(key, "\x00ab1\x7f"[random.Intn(5)])
		}
		keys = append(keys, string(key))
	}
	slices.SortFunc(keys, CompareKeys)
	return slices.Compact(keys)
}

func TestPrefixIndexMatchesKeySearch(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for range 200 {
		keys := prefixTestKeys(random)
		from := random.Intn(len(keys) - maxRecords)
		var records []*record
		dropped := random.Intn(maxRecords)
		for _, key := range keys[from : from+maxRecords] {
			if len(records) == 0 || random.Intn(maxRecords) >= dropped {
				records = append(records, &record{key: key})
			}
		}
		plain, page := &page{records: records}, &page{records: records, prefixes: newPrefixIndex(records)}
		for _, key := range append(keys, "common", "common/", "common0", "d", "") {
			want, present := plain.search(key)
			if got, found := page.search(key); got != want || found != present {
				t.Fatalf("%q is at %d, %v, want %d, %v, in keys from %q to %q",
					key, got, found, want, present, records[0].key, records[len(records)-1].key)
			}
		}
	}
}

// TestVeryLongIndicesAreFound checks indexes too long for the search index to encode their length.
// They must not be ordered by their leading digits.
func TestVeryLongIndicesAreFound(t *testing.T) {
	edit := New().Edit()
	var keys []string
	for i := range maxRecords {
		keys = append(keys, strings.Repeat(indexKey(9-i%9), 110+i))
		must(t, edit.Set(Path{keys[i]}, Value{}))
	}
	published := edit.Tree()
	for _, key := range keys {
		if _, ok := published.Get(Path{key}); !ok {
			t.Errorf("the key of %d digits is not found", len(key))
		}
	}
}

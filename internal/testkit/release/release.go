// Package release checks that the names which programs depend on are still
// those of the last release: commands, flags, exit statuses, HTTP routes, JSON
// fields, error codes, metric names and alert names.
//
// A test lists the names that its package offers today and passes them to
// [Check], which compares them with a recorded list. To record the names of a
// new release, run
//
//	RECORD_RELEASE=1 go test -run Released ./...
//
// Only test files import this package. Exported Go names are checked by .ci/api.
package release

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"
)

// Check fails the test for each line of file that is not among the current
// names. New names are allowed. With RECORD_RELEASE set, Check first adds the
// current names to the file; it never removes a line.
func Check(t testing.TB, file string, current []string) {
	t.Helper()
	for _, name := range recorded(t, file, current) {
		if !slices.Contains(current, name) {
			t.Errorf("%q was released (see %s) and is gone or has changed", name, file)
		}
	}
}

// CheckObjects is like [Check] for JSON objects, each given as its field names with
// spaces between them. A released object is still there if a current one has all
// of its fields.
func CheckObjects(t testing.TB, file string, current []string) {
	t.Helper()
	for _, released := range recorded(t, file, current) {
		covers := func(object string) bool {
			have := strings.Fields(object)
			return !slices.ContainsFunc(strings.Fields(released), func(name string) bool { return !slices.Contains(have, name) })
		}
		if !slices.ContainsFunc(current, covers) {
			t.Errorf("no JSON object has all fields of the released %q (see %s)", released, file)
		}
	}
}

// recorded returns the lines of file. With RECORD_RELEASE set, it first adds the
// current names to the file.
func recorded(t testing.TB, file string, current []string) []string {
	t.Helper()
	record := os.Getenv("RECORD_RELEASE") != ""
	text, err := os.ReadFile(file)
	if err != nil && !(record && errors.Is(err, fs.ErrNotExist)) {
		t.Fatal(err)
	}
	names := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	if record {
		names = slices.Compact(slices.Sorted(slices.Values(append(names, current...))))
		if err := os.WriteFile(file, []byte(strings.Join(names, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if len(names) == 0 {
		t.Fatalf("%s lists no names", file)
	}
	return names
}

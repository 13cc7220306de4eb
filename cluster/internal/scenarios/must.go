package scenarios

import (
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// Must returns result, and panics if err is not nil.
func Must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

// MustApply applies ops through a node, and fails the test on an error.
func MustApply(t testing.TB, node *cluster.Node, ops ...cluster.Op) cluster.Result {
	t.Helper()
	result, err := node.Apply(testcluster.Within(t, time.Minute), ops...)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// MustContain fails the test unless texts is non-empty and err contains all of them.
func MustContain(t *testing.T, err error, texts []string) {
	t.Helper()
	if len(texts) == 0 {
		t.Errorf("no text is expected of error %v: is the fault in diskFaults?", err)
	}
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("error is %v, want %q in it", err, text)
		}
	}
}

// MustReadFile returns a file's content, and fails the test on an error.
func MustReadFile(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// ParseQuery parses a query in JSON, and fails the test on an error.
func ParseQuery(t *testing.T, text string) tree.Query {
	t.Helper()
	query, err := tree.ParseQuery([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return query
}

// Package hexfile reads golden files that hold hex digits, spaces and # comments. Such a file
// records what a release wrote to disk and is never edited. A new format version gets a new file,
// and the old one must stay readable.
package hexfile

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"
)

// Read returns the bytes that the file describes.
func Read(t testing.TB, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var digits strings.Builder
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		digits.WriteString(strings.Join(strings.Fields(line), ""))
	}
	data, err := hex.DecodeString(digits.String())
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Check fails the test unless the file describes got, which is this build's encoding.
func Check(t testing.TB, path string, got []byte) {
	t.Helper()
	want := Read(t, path)
	if !bytes.Equal(got, want) {
		t.Errorf("%s: this build writes\n%s", path, hex.Dump(got))
	}
}

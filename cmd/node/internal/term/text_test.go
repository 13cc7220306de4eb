package term

import (
	"strings"
	"testing"
)

func TestEscapingWriterHandlesEverySplit(t *testing.T) {
	const text, want = "a\u009b2J\u00a0é\u0080\u009f\n", "a\\u009b2J\u00a0é\\u0080\\u009f\n"
	for cut := range len(text) {
		var got strings.Builder
		w := &EscapingWriter{Out: &got}
		for _, part := range []string{text[:cut], text[cut:]} {
			if n, err := w.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		if got.String() != want {
			t.Errorf("split at %d: %q, want %q", cut, got.String(), want)
		}
	}
}

func TestWideCharactersTakeTwoCells(t *testing.T) {
	for text, want := range map[string]string{"日本語": "日本語", "日本語版": "日本…", "abcdef": "abcdef", "abcdefg": "abcde…"} {
		if got := FitToWidth(text, 6); got != want {
			t.Errorf("%s in 6 cells is %s, want %s", text, got, want)
		}
	}
}

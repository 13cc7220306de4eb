package textfile

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "größe 😀 \ufffd 丬\r\n", "\xff\xfe\x00\xd8", "a\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Decode([]byte(text)); err == nil && !utf8.Valid(got) {
			t.Errorf("%q is decoded to invalid UTF-8", text)
		}
		if !utf8.ValidString(text) || strings.Contains(text, "\x00") {
			return
		}
		want := "5" + text
		for _, marked := range []string{want, byteOrderMark + want} {
			little, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(marked)))
			big, _ := binary.Append(nil, binary.BigEndian, utf16.Encode([]rune(marked)))
			for _, data := range [][]byte{[]byte(marked), little, big} {
				if got, err := Decode(data); err != nil || string(got) != want {
					t.Errorf("%q is decoded to %q, %v, want %q", data, got, err, want)
				}
			}
		}
	})
}

func TestDecodeNamesTheCauseAndPosition(t *testing.T) {
	for data, want := range map[string]string{
		"a\r\nä\xf6":                    "line 2, column 2: byte 0xF6 is not UTF-8: if the text is in a legacy code page",
		"\ufeffa\xf6":                   "line 1, column 2: byte 0xF6",
		"a\rb\r\x80":                    "line 3, column 1: byte 0x80",
		"\xff\xfea\x00\n":               "line 1, column 2: invalid UTF-16 (an odd number of bytes)",
		"\xff\xfe\n\x00\x00\xd8":        "line 2, column 1: invalid UTF-16 (an unpaired surrogate)",
		"\xfe\xff\xdc\x00\x00a":         "an unpaired surrogate",
		"\xff\xfe\x00\x00a\x00\x00\x00": "the text is UTF-32",
		"a\x00\x00\x00b\x00\x00\x00":    "as in UTF-32",
	} {
		if got, err := Decode([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %q", data, got, err, want)
		}
	}
}

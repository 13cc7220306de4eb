package textfile

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func inUTF16(order binary.ByteOrder, text string) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"", "größe 😀 \ufffd 丬\r\n", "\xff\xfe\x00\xd8", "a\xff", "\ufeff\ufeff\xff", "\ufeff\xff\xfea", strings.Repeat("ä😀", 5000)} {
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
		for _, data := range []string{want, byteOrderMark + want, inUTF16(binary.LittleEndian, byteOrderMark+want), inUTF16(binary.BigEndian, byteOrderMark+want)} {
			if got, err := Decode([]byte(data)); err != nil || string(got) != want {
				t.Errorf("%q is decoded to %q, %v, want %q", data, got, err, want)
			}
		}
		for _, data := range []string{inUTF16(binary.LittleEndian, want), inUTF16(binary.BigEndian, want)} {
			if got, err := Decode([]byte(data)); !errors.Is(err, ErrNUL) {
				t.Errorf("%q, which has no mark, is decoded to %q, %v", data, got, err)
			}
		}
	})
}

func TestDecodeNamesTheCauseAndPosition(t *testing.T) {
	for data, want := range map[string]string{
		"a\r\nä\xf6":                           "line 2, column 2: byte 0xF6 is not UTF-8: if the text is in a legacy code page",
		"\ufeffa\xf6":                          "line 1, column 2: byte 0xF6",
		"a\rb\r\x80":                           "line 3, column 1: byte 0x80",
		"a\xc3":                                "line 1, column 2: byte 0xC3",
		"\xff":                                 "line 1, column 1: byte 0xFF",
		strings.Repeat("aä\n", 5000) + "\xf6 ": "line 5001, column 1: byte 0xF6",
		"\xff\xfea\x00\n":                      "line 1, column 2: invalid UTF-16",
		"\xff\xfe\n\x00\x00\xd8":               "line 2, column 1: invalid UTF-16",
		"\xfe\xff\xdc\x00\x00a":                "line 1, column 1: invalid UTF-16",
		"\xff\xfe\x3d\xd8\xfd\xff":             "line 1, column 1: invalid UTF-16",
		inUTF16(binary.LittleEndian, "\ufeff😀\ufffd\n") + "\x3d\xd8a\x00": "line 2, column 1: invalid UTF-16",
		inUTF16(binary.LittleEndian, "\ufeffa: 1\nb: ") + "xyz":           "line 2, column 5: invalid UTF-16",
		"\xe4\x00:\x00":                 "UTF-16 without a byte order mark",
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00a": "UTF-32",
		"a\x00\x00\x00b\x00\x00\x00":    "UTF-32",
	} {
		if got, err := Decode([]byte(data)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, %v, want %q", data, got, err, want)
		}
	}
}

func TestDecodeDoesNotCopyUTF8(t *testing.T) {
	data := []byte(`{"größe": 1}`)
	if allocations := testing.AllocsPerRun(10, func() { _, _ = Decode(data) }); allocations != 0 {
		t.Errorf("Decode allocates %v times", allocations)
	}
}

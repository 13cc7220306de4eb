package agekeys

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"io"
)

const (
	// magic begins a binary age file, and armorHeader an armored one.
	magic       = "age-encryption.org/"
	armorHeader = "-----BEGIN AGE ENCRYPTED FILE-----"
	// sniffBytes is how much of a file is searched for either.
	sniffBytes = 512
	// padding is what editors and shells add around a line.
	padding = " \t\r\n\ufeff\u00a0\x1a"
)

// isSignificant reports whether c can be part of armor. The other bytes are white space, byte order
// marks and the high bytes of UTF-16.
func isSignificant(c byte) bool { return c > ' ' && c < 0x7f }

// beginsWith reports whether head begins with the ASCII text want, in any encoding.
func beginsWith(head []byte, want string) bool {
	significant := func(text []byte) (kept []byte) {
		for _, c := range text {
			if isSignificant(c) {
				kept = append(kept, c)
			}
		}
		return kept
	}
	return bytes.HasPrefix(significant(head), significant([]byte(want)))
}

// dearmor decodes an armored file as a stream. Unlike package age/armor, it accepts the text in any
// encoding and with any indentation, as a shell or an email leaves it. age authenticates the result.
func dearmor(r *bufio.Reader) io.Reader {
	return base64.NewDecoder(base64.StdEncoding, &armorBody{source: r})
}

// armorBody reads the Base64 between the header and the footer.
type armorBody struct {
	source *bufio.Reader
	// dashes counts the dashes so far. The header has headerDashes, and the next begins the footer.
	dashes int
}

const headerDashes = 10

// Read implements io.Reader.
func (b *armorBody) Read(p []byte) (n int, _ error) {
	for n < len(p) {
		if b.dashes > headerDashes {
			return n, io.EOF
		}
		switch c, err := b.source.ReadByte(); {
		case err == io.EOF:
			return n, errors.New("the armored backup is truncated: its END line is missing")
		case err != nil:
			return n, err
		case c == '-':
			b.dashes++
		case b.dashes == headerDashes && isSignificant(c):
			p[n] = c
			n++
		}
	}
	return n, nil
}

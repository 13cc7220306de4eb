// Package pemtext prepares the text of certificate and key files for package pem.
package pemtext

import (
	"bytes"
	"unicode"
)

// Clean undoes what editors, shells and the joining of files do to PEM text. Package pem would skip
// each affected block without an error, so a bundle would silently lose a CA.
func Clean(data []byte) []byte {
	// The blocks are ASCII. Dropping the other bytes removes byte order marks and decodes UTF-16, even if
	// only an appended part has that encoding.
	var ascii, text []byte
	for _, b := range data {
		if b != 0 && b <= unicode.MaxASCII {
			ascii = append(ascii, b)
		}
	}
	for line := range bytes.FieldsFuncSeq(ascii, func(r rune) bool { return r == '\n' || r == '\r' }) {
		text = append(append(text, bytes.Trim(line, " \t\x1a")...), '\n')
	}
	return bytes.ReplaceAll(text, []byte("----------BEGIN"), []byte("-----\n-----BEGIN"))
}

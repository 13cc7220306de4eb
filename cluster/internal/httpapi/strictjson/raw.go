package strictjson

import (
	"bytes"
	"iter"
)

// Raw reads the next value and returns its text, which is valid JSON and a part of the input. It does
// not check that value for duplicate names.
func (r Reader) Raw() ([]byte, error) {
	var length valueLength
	err := r.Decode(&length)
	end := int(r.Offset())
	return r.text[end-int(length) : end : end], err
}

// valueLength decodes a value as the length of its text.
type valueLength int

func (n *valueLength) UnmarshalJSON(text []byte) error {
	*n = valueLength(len(text))
	return nil
}

// Member locates a member of an object in the object's text.
type Member struct {
	// Name is the text between the quotes, with any escape sequences.
	Name []byte
	// The value is text[Start:End].
	Start, End int
}

// Members yields the members of an object that Raw has returned, including duplicates. It is several
// times faster than Reader.Object. It yields nothing for another kind of value.
func Members(text []byte) iter.Seq[Member] {
	return func(yield func(Member) bool) {
		if text[0] != '{' {
			return
		}
		for at := skipSpace(text, 1); text[at] == '"'; {
			nameEnd := skipString(text, at)
			start := skipSpace(text, skipSpace(text, nameEnd)+len(":"))
			next := findDelimiter(text, start)
			end := len(bytes.TrimRight(text[:next], space))
			if !yield(Member{text[at+1 : nameEnd-1], start, end}) || text[next] == '}' {
				return
			}
			at = skipSpace(text, next+len(","))
		}
	}
}

const space = " \t\r\n"

// skipSpace returns the first offset from at on that is not white space, which is the only text below '!' outside strings.
func skipSpace(text []byte, at int) int {
	for text[at] <= ' ' {
		at++
	}
	return at
}

// skipString returns the offset after the string that begins at an offset.
func skipString(text []byte, at int) int {
	for at++; text[at] != '"'; at++ {
		if text[at] == '\\' {
			at++
		}
	}
	return at + 1
}

// findDelimiter returns the offset of the comma or brace that follows the member's value at an offset.
func findDelimiter(text []byte, at int) int {
	for depth := 0; depth > 0 || text[at] != ',' && text[at] != '}'; at++ {
		switch text[at] {
		case '"':
			at = skipString(text, at) - 1
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
	}
	return at
}

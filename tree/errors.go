package tree

import (
	"errors"
	"fmt"
	"strings"
)

// Sentinel errors. Functions wrap them with the location and details, so test for
// them with [errors.Is].
var (
	// ErrNotFound is returned by Update, Replace and Remove when the item does not
	// exist.
	ErrNotFound = errors.New("item not found")

	// ErrExists is returned by Insert when the item already exists.
	ErrExists = errors.New("item exists")

	// ErrInvalid is returned for invalid input, such as a reserved key, text that is
	// not UTF-8, a number that is not finite, a leaf at the root or a malformed query.
	ErrInvalid = errors.New("invalid")

	// ErrTooLarge is returned when a key exceeds [MaxKeyBytes], a string or bytes value
	// exceeds [MaxValueBytes], a path or value exceeds [MaxDepth], or a query exceeds
	// its work limit.
	ErrTooLarge = errors.New("too large")

	// ErrCorrupt is returned by the binary decoders for truncated or malformed input.
	ErrCorrupt = errors.New("corrupt encoding")

	// ErrVersion is returned for an encoding version that this release does not
	// support, usually because a newer release wrote the data.
	ErrVersion = errors.New("unknown encoding version")
)

// maxErrorPath limits the bytes of a path in an error message. A full path can be 64 KiB long.
const maxErrorPath = 256

// PathError records a failed operation, its path and the cause.
type PathError struct {
	// Op is the operation in lower case, such as "insert", "validate" or "query". It is
	// never empty.
	Op string

	// Path is the path of the operation, or the position within a value or query. An
	// empty path is the root. The error has its own copy.
	Path Path

	// Err is the cause and is never nil. It wraps a sentinel error of this package or,
	// in [Decode], the reader's error.
	Err error
}

// Error returns "op path: cause". The path is truncated to 256 bytes, and invalid
// UTF-8 in it is replaced.
func (e *PathError) Error() string {
	text := e.Path.String()
	switch {
	case text == "":
		text = "(root)"
	case len(text) > maxErrorPath:
		text = text[:maxErrorPath] + "..."
	}
	return e.Op + " " + strings.ToValidUTF8(text, "\uFFFD") + ": " + e.Err.Error()
}

// Unwrap returns e.Err.
func (e *PathError) Unwrap() error { return e.Err }

// JSONError is the error of [ParseJSON]. It locates the input that was rejected.
type JSONError struct {
	// Offset is the number of input bytes before the error.
	Offset int
	// Err is the reason. It wraps [ErrInvalid] or [ErrTooLarge].
	Err error
}

// Error returns the offset and the reason.
func (e *JSONError) Error() string { return fmt.Sprintf("json byte %d: %v", e.Offset, e.Err) }

// Unwrap returns the reason.
func (e *JSONError) Unwrap() error { return e.Err }

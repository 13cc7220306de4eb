package tree

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// MaxKeyBytes is the maximum length of one key in bytes. Keys are compared on every
// lookup, so they should be short names. The limit leaves room for a URL or a file
// path.
const MaxKeyBytes = 1024

// Reserved keys have a special meaning in queries and JSON values, so items cannot use them.
const (
	mapKey    = "_" // in a query: every child; in a JSON object: a special form such as bytes
	anchorKey = "#" // in a query: the root of the tree, at any depth
)

// CompareKeys defines the order of children. It returns a negative number if a
// sorts before b, zero if they are equal, and a positive number otherwise.
// Canonical decimal integers of any length ("0" and "17", but not "01" or "+1")
// sort first, numerically. All other keys follow in byte order. Array elements
// therefore stay in order, and every node lists children identically.
func CompareKeys(a, b string) int {
	aIndex, bIndex := isIndex(a), isIndex(b)
	switch {
	case aIndex && bIndex && len(a) != len(b):
		return len(a) - len(b)
	case aIndex == bIndex:
		return strings.Compare(a, b)
	case aIndex:
		return -1
	default:
		return 1
	}
}

// isIndex reports whether key is a canonical decimal index. It runs in every key comparison, and
// rejects most keys at the first byte.
func isIndex(key string) bool {
	if key == "" || key[0] < '0' || key[0] > '9' {
		return false
	}
	if key[0] == '0' {
		return len(key) == 1
	}
	for i := 1; i < len(key); i++ {
		if key[i] < '0' || key[i] > '9' {
			return false
		}
	}
	return true
}

// indexKey returns the key of array element i.
func indexKey(i int) string { return strconv.Itoa(i) }

// checkKey validates an item key. The empty key is valid.
func checkKey(key string) error {
	switch {
	case len(key) > MaxKeyBytes:
		return fmt.Errorf("key has %d bytes, limit %d: %w", len(key), MaxKeyBytes, ErrTooLarge)
	case key == mapKey || key == anchorKey:
		return fmt.Errorf("key %q is reserved: %w", key, ErrInvalid)
	case !utf8.ValidString(key):
		return fmt.Errorf("key %q is not UTF-8: %w", key, ErrInvalid)
	}
	return nil
}

// parseIndex is the inverse of indexKey. It fails for an index that overflows int.
func parseIndex(key string) (int, bool) {
	if !isIndex(key) {
		return 0, false
	}
	i, err := strconv.Atoi(key)
	return i, err == nil
}

package model

import (
	"encoding/json"
	"fmt"
	"strings"
)

// ParsePath splits a path in the change feed's format: keys joined by dots, and quoted as JSON
// strings where necessary.
func ParsePath(text string) ([]string, error) {
	var keys []string
	for rest := text; rest != ""; {
		if keys != nil {
			rest = rest[1:] // the dot
		}
		key, length, err := firstKey(rest)
		if err != nil {
			return nil, fmt.Errorf("path %q: %w", text, err)
		}
		keys, rest = append(keys, key), rest[length:]
	}
	return keys, nil
}

// firstKey returns the first key of a path and the length of its text.
func firstKey(text string) (string, int, error) {
	if !strings.HasPrefix(text, `"`) {
		key, _, _ := strings.Cut(text, ".")
		return key, len(key), nil
	}
	var key string
	decoder := json.NewDecoder(strings.NewReader(text))
	err := decoder.Decode(&key)
	return key, int(decoder.InputOffset()), err
}

// keysOf splits an item in the format of history.Request.
func keysOf(item string) []string {
	if item == "" {
		return nil
	}
	return strings.Split(item, "/")
}

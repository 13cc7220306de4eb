package checker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
)

// longestShown is the size of the largest JSON value that firstDifference quotes.
const longestShown = 200

// firstDifference returns the first path at which two unequal JSON trees differ, and describes what each has there.
func firstDifference(a, b json.RawMessage) (path, inA, inB string) {
	var keys []string
	for {
		var ofA, ofB map[string]json.RawMessage
		if json.Unmarshal(a, &ofA) != nil || json.Unmarshal(b, &ofB) != nil {
			break
		}
		key, found := differingKey(ofA, ofB)
		if !found {
			break
		}
		keys, a, b = append(keys, key), ofA[key], ofB[key]
	}
	return cmp.Or(strings.Join(keys, "/"), "the root"), describeJSON(a), describeJSON(b)
}

func differingKey(a, b map[string]json.RawMessage) (key string, found bool) {
	for _, key := range append(sortedKeys(a), sortedKeys(b)...) {
		if a[key] == nil || b[key] == nil || !equalJSON(a[key], b[key]) {
			return key, true
		}
	}
	return "", false
}

func describeJSON(text json.RawMessage) string {
	if len(text) > longestShown {
		return fmt.Sprintf("a value of %d bytes", len(text))
	}
	return cmp.Or(string(text), "nothing")
}

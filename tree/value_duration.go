package tree

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// decodeDuration stores text such as "30m" in v, which is a time.Duration.
func decodeDuration(text string, v reflect.Value) error {
	nanoseconds, ok := parseDuration(text)
	if !ok {
		mismatch := &mismatchError{json.UnmarshalTypeError{Value: "string", Type: v.Type()}}
		return fmt.Errorf(`%w: %.40q is not a duration such as "90s" or "1h30m"`, mismatch, text)
	}
	v.SetInt(nanoseconds)
	return nil
}

// durationUnits has the nanoseconds of each unit. Microseconds can be written with the micro sign or the Greek mu.
var durationUnits = map[string]uint64{"ns": 1, "us": 1e3, "µs": 1e3, "μs": 1e3, "ms": 1e6, "s": 1e9, "m": 60e9, "h": 3600e9}

// parseDuration accepts the syntax of time.ParseDuration. This package, being deterministic, does not import time.
func parseDuration(text string) (nanoseconds int64, ok bool) {
	const numeric = "0123456789."
	var total, limit uint64 = 0, 1<<63 - 1
	text, negative := strings.CutPrefix(text, "-")
	if negative {
		limit++
	} else {
		text = strings.TrimPrefix(text, "+")
	}
	if text == "" || text == "0" {
		return 0, text == "0"
	}
	for text != "" {
		rest := strings.TrimLeft(text, numeric)
		whole, fraction, _ := strings.Cut(text[:len(text)-len(rest)], ".")
		end := strings.IndexAny(rest, numeric)
		if end < 0 {
			end = len(rest)
		}
		unit := durationUnits[rest[:end]]
		count, err := strconv.ParseUint(cmp.Or(whole, "0"), 10, 64)
		if err != nil || unit == 0 || whole == "" && fraction == "" || strings.Contains(fraction, ".") || count > (limit-total)/unit {
			return 0, false
		}
		var part uint64
		for i := len(fraction) - 1; i >= 0; i-- {
			part = (uint64(fraction[i]-'0')*unit + part) / 10
		}
		if total += count*unit + part; total > limit {
			return 0, false
		}
		text = rest[end:]
	}
	if negative {
		total = -total
	}
	return int64(total), true
}

package api

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// ErrNoUnit is the error of [ParseDuration] for a bare number other than 0.
var ErrNoUnit = errors.New("a duration needs a unit")

var (
	errDuration      = errors.New("want a duration such as 500ms, 30s, 5m, 2h or 1d12h")
	errDurationRange = errors.New("a duration can be at most 292 years")

	// durationTerm matches the first number of a duration, and its unit.
	durationTerm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+) *(\pL*) *`)
)

// maxDurationBytes bounds the work for one duration, and the text that an error repeats.
const maxDurationBytes = 64

// ParseDuration parses a duration as the HTTP API and the CLI do. It accepts all that
// [time.ParseDuration] does, and also the units d (24 hours) and w (7 days), units
// written as words, and spaces: "1d12h", "1h 30m", "2 days". A bare number other than 0
// is ambiguous, and its error matches [ErrNoUnit].
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	var total time.Duration
	for rest := text; len(text) <= maxDurationBytes; {
		term := durationTerm.FindStringSubmatch(rest)
		if term == nil {
			break
		}
		if term[1] == text {
			return 0, fmt.Errorf("%w: write %[2]ss for seconds, %[2]sm for minutes, %[2]sh for hours or %[2]sd for days", ErrNoUnit, text)
		}
		unit, times := durationUnit(term[2])
		if times == 0 {
			break
		}
		d, err := time.ParseDuration(term[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/time.Duration(times) {
			return 0, errDurationRange
		}
		total += d * time.Duration(times)
		if rest = rest[len(term[0]):]; rest == "" {
			return total, nil
		}
	}
	return 0, errDuration
}

// durationUnit expresses a unit as a multiple of one that package time knows. times is 0 for an
// unknown unit. M is unknown, because it can mean months.
func durationUnit(name string) (unit string, times int) {
	switch name {
	case "ns", "us", "µs", "μs", "ms":
		return name, 1
	case "s", "S", "sec", "secs", "second", "seconds":
		return "s", 1
	case "m", "min", "mins", "minute", "minutes":
		return "m", 1
	case "h", "H", "hr", "hrs", "hour", "hours":
		return "h", 1
	case "d", "D", "day", "days":
		return "h", 24
	case "w", "W", "week", "weeks":
		return "h", 7 * 24
	}
	return "", 0
}

package api

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]string{
		"0": "0", "-1.5s": "-1.5s", "1h30m": "90m", "1d": "24h", "1d12h": "36h", "1.5d": "36h", "2w": "336h",
		" 1h 30m ": "90m", "2 days": "48h", "5min": "5m", "1d1µs": "24h1us", "106751d": "2562024h",
	} {
		oracle, _ := time.ParseDuration(want)
		if got, err := ParseDuration(text); err != nil || got != oracle {
			t.Errorf("%q = %v, %v; want %v", text, got, err, oracle)
		}
	}
	for want, texts := range map[error][]string{
		ErrNoUnit:        {"30", "1.5", " 30 "},
		errDurationRange: {"106752d", "106751d24h", "9999999999h"},
		errDuration:      {"", "d", "1d12", "1M", "1y", "-1d", "1,5h", "1 2h", strings.Repeat("1d", 100)},
	} {
		for _, text := range texts {
			if got, err := ParseDuration(text); !errors.Is(err, want) {
				t.Errorf("%q = %v, %v; want %v", text, got, err, want)
			}
		}
	}
}

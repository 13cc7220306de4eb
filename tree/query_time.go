package tree

import (
	"bytes"
	"cmp"
	"fmt"
	"strings"
)

// stringOrder is a total order on strings.
type stringOrder uint8

const (
	chronological stringOrder = iota // timestamps by instant, other strings by bytes: from feature level 3
	bytewise                         // all strings by bytes: levels 0 to 2
)

// stringOrder returns the order that belongs to the feature level of the evaluation.
func (e *evaluation) stringOrder() stringOrder {
	if e != nil && e.accounting != countSteps {
		return bytewise
	}
	return chronological
}

// compare orders two strings. Comparing only pairs of timestamps by instant would not be
// transitive. The chronological order therefore gives every string one sort key: its first
// 19 bytes, which for a timestamp are converted to UTC; whether it is a timestamp; and the
// remaining bytes, which for a timestamp are the significant digits of its fraction. A date
// such as "2026-03-01" thus sorts just before the timestamps of that day in UTC.
func (o stringOrder) compare(a, b string) int {
	if o == bytewise || !mayBeTimestamp(a) && !mayBeTimestamp(b) {
		return strings.Compare(a, b)
	}
	var x, y sortKey
	x.set(a)
	y.set(b)
	if by := bytes.Compare(x.head[:x.length], y.head[:y.length]); by != 0 {
		return by
	}
	return cmp.Or(boolOrder(x.timestamp)-boolOrder(y.timestamp), strings.Compare(x.rest, y.rest))
}

const (
	// timestampShape is the form of a timestamp up to its seconds. A 0 stands for any digit.
	timestampShape = "0000-00-00T00:00:00"
	// maxTimestampBytes bounds the work of one comparison.
	maxTimestampBytes = 64
)

// sortKey is the position of a string in the chronological order.
type sortKey struct {
	head      [len(timestampShape)]byte
	length    int // of head
	timestamp bool
	rest      string
}

func mayBeTimestamp(s string) bool {
	return len(s) > len(timestampShape) && len(s) <= maxTimestampBytes && s[4] == '-' && s[13] == ':'
}

// set makes k the key of s. It does not use package time, whose leniency can change with the
// Go release, while replicas must agree.
func (k *sortKey) set(s string) {
	k.length = copy(k.head[:], s)
	k.rest = s[k.length:]
	if !mayBeTimestamp(s) || !fitsShape(s, timestampShape) {
		return
	}
	fraction, offset, ok := parseTimestampEnd(k.rest)
	day := date{100*twoDigits(s) + twoDigits(s[2:]), twoDigits(s[5:]), twoDigits(s[8:])}
	hour, minute, second := twoDigits(s[11:]), twoDigits(s[14:]), twoDigits(s[17:])
	if !ok || !day.valid() || hour > 23 || minute > 59 || second > 60 {
		return
	}
	k.timestamp, k.rest, k.head[10] = true, fraction, 'T'
	if offset == 0 {
		return
	}
	const dayMinutes = 24 * 60
	minutes := 60*hour + minute - offset
	if minutes < 0 {
		day, minutes = day.previous(), minutes+dayMinutes
	} else if minutes >= dayMinutes {
		day, minutes = day.next(), minutes-dayMinutes
	}
	put := func(at, n int) { k.head[at], k.head[at+1] = byte('0'+n/10), byte('0'+n%10) }
	put(0, day.year/100)
	put(2, day.year%100)
	put(5, day.month)
	put(8, day.day)
	put(11, minutes/60)
	put(14, minutes%60)
}

// date is a day of the Gregorian calendar. The days just outside the years 0 to 9999 are
// 0000-00-31 and 9999-13-01, so that their text still sorts correctly.
type date struct{ year, month, day int }

func (d date) String() string { return fmt.Sprintf("%04d-%02d-%02d", d.year, d.month, d.day) }

func (d date) valid() bool {
	return d.month >= 1 && d.month <= 12 && d.day >= 1 && d.day <= d.endOfMonth().day
}

func (d date) endOfMonth() date {
	switch d.day = 31; d.month {
	case 4, 6, 9, 11:
		d.day = 30
	case 2:
		d.day = 28 + boolOrder(d.year%4 == 0 && (d.year%100 != 0 || d.year%400 == 0))
	}
	return d
}

func (d date) previous() date {
	switch {
	case d.day > 1:
		return date{d.year, d.month, d.day - 1}
	case d.month > 1 || d.year == 0:
		return date{d.year, d.month - 1, 1}.endOfMonth()
	}
	return date{d.year - 1, 12, 31}
}

func (d date) next() date {
	switch {
	case d != d.endOfMonth():
		return date{d.year, d.month, d.day + 1}
	case d.month < 12 || d.year == 9999:
		return date{d.year, d.month + 1, 1}
	}
	return date{d.year + 1, 1, 1}
}

// parseTimestampEnd parses what follows the seconds of an RFC 3339 timestamp. It returns the
// digits of the fraction without trailing zeros, and the offset in minutes.
func parseTimestampEnd(s string) (fraction string, offset int, ok bool) {
	if s[0] == '.' {
		end := 1
		for end < len(s) && fitsShape(s[end:], "0") {
			end++
		}
		if end == 1 {
			return "", 0, false
		}
		fraction, s = strings.TrimRight(s[1:end], "0"), s[end:]
	}
	if s == "Z" || s == "z" {
		return fraction, 0, true
	}
	if len(s) != len("+00:00") || s[0] != '+' && s[0] != '-' || !fitsShape(s[1:], "00:00") {
		return "", 0, false
	}
	hours, minutes := twoDigits(s[1:]), twoDigits(s[4:])
	if offset = 60*hours + minutes; s[0] == '-' {
		offset = -offset
	}
	return fraction, offset, hours < 24 && minutes < 60
}

// fitsShape reports whether s agrees with shape as far as both extend.
func fitsShape(s, shape string) bool {
	for i := range min(len(s), len(shape)) {
		if c, want := s[i], shape[i]; c != want && (want != '0' || c-'0' > 9) && (want != 'T' || c != 't') {
			return false
		}
	}
	return true
}

func twoDigits(s string) int { return int(s[0]-'0')*10 + int(s[1]-'0') }

// timestampPrefixRange returns a range [low, high) of the chronological order that contains
// all strings with the prefix. It returns false if no timestamp has the prefix; those strings
// are then adjacent. An offset moves a timestamp by less than a day, so the range is the days
// that the prefix covers and one more on each side.
func timestampPrefixRange(prefix string) (low, high string, ok bool) {
	if prefix == "" || !fitsShape(prefix, timestampShape) {
		return "", "", false
	}
	year := func(padding string) int {
		digits := prefix[:min(len(prefix), 4)] + padding
		return 100*twoDigits(digits) + twoDigits(digits[2:])
	}
	first, last := date{year("000"), 1, 1}, date{year("999"), 12, 31}
	if len(prefix) >= len("0000-00") {
		if month := (date{first.year, twoDigits(prefix[5:]), 1}); month.valid() {
			first, last = month, month.endOfMonth()
		}
	}
	if len(prefix) >= len("0000-00-00") {
		if day := (date{first.year, twoDigits(prefix[5:]), twoDigits(prefix[8:])}); day.valid() {
			first, last = day, day
		}
	}
	// The prefix itself extends the range to strings that are not dates, such as "9999-99". No
	// valid UTF-8 contains the byte 0xff.
	return min(prefix, first.previous().String()), max(prefix+"\xff", last.next().String()+"\xff"), true
}

package tree

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// parseNumber parses a JSON number as an Int if it has no fraction or exponent, and as a Float
// otherwise. An integer outside int64 is an error, because converting it to a Float would silently
// corrupt identifiers. Errors quote at most 40 bytes of text.
func parseNumber(text string) (Value, error) {
	if !isNumber(text) {
		return Value{}, fmt.Errorf("malformed number %.40q: %w", text, ErrInvalid)
	}
	if !strings.ContainsAny(text, ".eE") {
		i, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Value{}, fmt.Errorf("integer %.40s is out of range for int64: %w", text, ErrInvalid)
		}
		return IntValue(i), nil
	}
	// Underflow rounds to zero. Overflow is an error, not an infinity.
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsInf(f, 0) {
		return Value{}, fmt.Errorf("number %.40s is out of range for float64: %w", text, ErrInvalid)
	}
	return FloatValue(f), nil
}

// number is like parseNumber, and rejects a number that would lose digits if r is exact.
func (r rules) number(text string) (Value, error) {
	v, err := parseNumber(text)
	if err == nil && r.exact && v.Kind() == Float && !printsAs(v.Float(), text) {
		return Value{}, fmt.Errorf("number %.40s would read back as %v; store it as a string: %w", text, v, ErrInvalid)
	}
	return v, err
}

// printsAs reports whether a program could have printed f as text, a number that parses as f.
func printsAs(f float64, text string) bool {
	const floatDigits = 17 // identify any float64
	digits, shortest := significantDigits(text), significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
	// Where all 17 digits are needed, printers disagree about the last one.
	if digits == shortest || len(digits) == floatDigits && len(shortest) == floatDigits && (math.Abs(f) < 1<<53 || strings.ContainsAny(text, "eE")) {
		return true
	}
	return digits == significantDigits(strconv.FormatFloat(f, 'e', len(digits)-1, 64))
}

// significantDigits returns the digits of a number's mantissa, without leading and trailing zeros.
func significantDigits(number string) string {
	if i := strings.IndexAny(number, "eE"); i >= 0 {
		number = number[:i]
	}
	return strings.Replace(strings.Trim(number, "-0."), ".", "", 1)
}

// isNumber reports whether text matches JSON's number grammar. Package strconv alone would also
// accept forms such as "+1", "0x10", "1_000" and "Inf".
func isNumber(text string) bool {
	// digits consumes the leading digits of text and reports whether there were any.
	digits := func() bool {
		n := 0
		for n < len(text) && text[n] >= '0' && text[n] <= '9' {
			n++
		}
		text = text[n:]
		return n > 0
	}
	text = strings.TrimPrefix(text, "-")
	if rest, ok := strings.CutPrefix(text, "0"); ok {
		text = rest
	} else if !digits() {
		return false
	}
	if rest, ok := strings.CutPrefix(text, "."); ok {
		if text = rest; !digits() {
			return false
		}
	}
	if text != "" && (text[0] == 'e' || text[0] == 'E') {
		text = text[1:]
		if text != "" && (text[0] == '+' || text[0] == '-') {
			text = text[1:]
		}
		return digits() && text == ""
	}
	return text == ""
}

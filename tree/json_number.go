package tree

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// integerRangeError is a JSON integer outside int64. It also matches strconv.ErrRange, by which package textfile
// recognizes it.
type integerRangeError string

func (e integerRangeError) Error() string {
	return fmt.Sprintf("integer %.40s is out of range for int64: %v", string(e), ErrInvalid)
}

func (integerRangeError) Unwrap() error        { return ErrInvalid }
func (integerRangeError) Is(target error) bool { return target == strconv.ErrRange }

func errMalformedNumber(text string) error {
	return fmt.Errorf("malformed number %.40q: %w", text, ErrInvalid)
}

// parseNumber parses a JSON number as an Int if it has no fraction or exponent, and as a Float
// otherwise. An integer outside int64 is an error, because converting it to a Float would silently
// corrupt identifiers. Errors quote at most 40 bytes of text.
func parseNumber(text string) (Value, error) {
	if !isNumber(text) {
		return Value{}, errMalformedNumber(text)
	}
	if !strings.ContainsAny(text, ".eE") {
		i, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return Value{}, integerRangeError(strings.Clone(text[:min(len(text), 40)]))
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

// floatDigits is the number of decimal digits that identify any float64.
const floatDigits = 17

// printsAs reports whether a program could have printed f as text, a number that parses as f.
func printsAs(f float64, text string) bool {
	digits, shortest := significantDigits(text), significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
	// Where all 17 digits are needed, printers disagree about the last one.
	if digits == shortest || len(digits) == floatDigits && len(shortest) == floatDigits && (math.Abs(f) < 1<<53 || strings.ContainsAny(text, "eE")) {
		return true
	}
	rounded := func(n int) string { return significantDigits(strconv.FormatFloat(f, 'e', n-1, 64)) }
	if digits == rounded(len(digits)) {
		return true
	}
	// Such a number may be an identifier or an amount of money, whose last digit matters.
	if _, fraction, _ := strings.Cut(text, "."); len(fraction) <= 2 && !strings.ContainsAny(text, "eE") && math.Abs(f) < 1<<64 {
		return false
	}
	// Go rounds a tie to an even digit, but JavaScript rounds it away from zero.
	if head, ok := strings.CutSuffix(digits, "3"); ok && rounded(len(digits)+floatDigits) == head+"25" {
		return true
	}
	return grisuPrints(math.Abs(f), digits, shortest)
}

// grisuPrints reports whether the Grisu2 algorithm of RapidJSON and nlohmann/json could print f, which is not negative,
// with the given digits. Grisu2 starts at the greatest decimal that parses as f, and can stop before it reaches the nearest.
// It also misses the shortest decimal if that lies almost halfway to the next float64.
func grisuPrints(f float64, digits, shortest string) bool {
	if f == 0 || len(digits) < floatDigits-1 || len(digits) > floatDigits {
		return false
	}
	_, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	decimal := func(digits string) *big.Rat {
		r, _ := new(big.Rat).SetString(digits[:1] + "." + digits[1:] + "e" + exponent)
		return r
	}
	above := func(digits string, unit *big.Rat) float64 {
		r := decimal(digits)
		units, _ := r.Sub(r, new(big.Rat).SetFloat64(f)).Quo(r, unit).Float64()
		return units
	}
	const half, slack = 0.5, 0.05 // Grisu2 computes with only 64 bits
	lastDigit, lastBit := decimal(strings.Repeat("0", len(digits)-1)+"1"), new(big.Rat).SetFloat64(f-math.Nextafter(f, 0))
	return above(digits, lastDigit) > -half-slack && (len(digits) == len(shortest) || math.Abs(above(shortest, lastBit)) > half-slack/10)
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

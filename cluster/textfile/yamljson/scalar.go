package yamljson

import (
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Scalars selects how scalars other than null are converted.
type Scalars int

const (
	// AsText makes every scalar a string, as written. It is for readers that know the type
	// of each field, so that the name 007 or the version 1.10 needs no quotes.
	AsText Scalars = iota
	// Typed keeps numbers and booleans, and converts !!binary to the JSON form of
	// tree.Bytes. Timestamps, yes and no remain strings.
	Typed
)

const decimal = `[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?`

var (
	// leadingZero matches what YAML 1.1 reads as octal, YAML 1.2 as decimal, and a person
	// probably means as text.
	leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]+$`)
	// number matches the finite numbers of the core schema of YAML 1.2.
	number = regexp.MustCompile(`^(` + decimal + `|0o[0-7]+|0x[0-9a-fA-F]+)$`)
)

func (s Scalars) append(out []byte, n *yaml.Node) ([]byte, error) {
	tag := n.ShortTag()
	if n.Style == 0 && n.Tag != "!" && number.MatchString(n.Value) {
		tag = "!!float" // the library takes a number that overflows for a string
	}
	switch tag {
	case "!!null":
		if n.Decode(new(any)) != nil {
			return nil, errorAt(n, "a value with the tag !!null must be empty")
		}
		return append(out, "null"...), nil
	case "!!str", "!!timestamp", "!!merge":
		return appendString(out, n.Value), nil
	case "!!bool", "!!int", "!!float":
		if s == AsText {
			return appendString(out, n.Value), nil
		}
		return appendTyped(out, n)
	case "!!binary":
		out = append(out, `{"_":"$bytes","base64":`...)
		return append(appendString(out, strings.Join(strings.Fields(n.Value), "")), '}'), nil
	}
	return nil, errorAt(n, "unsupported tag: quote a value that begins with !")
}

func appendTyped(out []byte, n *yaml.Node) ([]byte, error) {
	if leadingZero.MatchString(n.Value) {
		return nil, errorAt(n, "%.40s is ambiguous: quote it as a string, drop the leading zero, or write 0o for octal", n.Value)
	}
	// The library also takes 1_000, 0b1, 0X1 and -0x1 for numbers, as earlier releases did.
	if n.Style == 0 && strings.ContainsAny(n.Value, "0123456789") && !number.MatchString(n.Value) {
		return nil, errorAt(n, "%.40s is ambiguous, a string in YAML 1.2 but a number to older parsers: quote it, or write the number in plain digits", n.Value)
	}
	// The library rounds an integer that overflows to a float. Keep its digits instead.
	if digits := strings.ReplaceAll(strings.TrimPrefix(n.Value, "+"), "_", ""); n.Style&yaml.TaggedStyle == 0 && json.Valid([]byte(digits)) {
		return append(out, digits...), nil
	}
	var value any
	if err := n.Decode(&value); err != nil {
		return nil, errorAt(n, "%.40q is not a valid %s", n.Value, n.ShortTag())
	}
	f, isFloat := value.(float64)
	switch _, isString := value.(string); {
	case isString:
		return nil, errorAt(n, "%.40s is too large for a number: quote it as a string", n.Value)
	case !isFloat:
		return fmt.Append(out, value), nil
	case math.IsInf(f, 0) || math.IsNaN(f):
		return nil, errorAt(n, "%.40s is not a finite number: quote it as a string", n.Value)
	}
	return strconv.AppendFloat(out, f, 'e', -1, 64), nil
}

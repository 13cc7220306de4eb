package yamljson

import (
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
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

// leadingZero matches what YAML 1.1 reads as octal, YAML 1.2 as decimal, and a person
// probably means as text.
var leadingZero = regexp.MustCompile(`^[-+]?0[0-9_]+$`)

func (s Scalars) append(out []byte, n *yaml.Node) ([]byte, error) {
	switch tag := n.ShortTag(); tag {
	case "!!null":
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
	// The library rounds an integer that overflows to a float. Keep its digits instead.
	if digits := strings.ReplaceAll(strings.TrimPrefix(n.Value, "+"), "_", ""); n.Style&yaml.TaggedStyle == 0 && json.Valid([]byte(digits)) {
		return append(out, digits...), nil
	}
	var value any
	if err := n.Decode(&value); err != nil {
		return nil, errorAt(n, "%.40q is not a valid %s", n.Value, n.ShortTag())
	}
	f, isFloat := value.(float64)
	switch {
	case !isFloat:
		return fmt.Append(out, value), nil
	case math.IsInf(f, 0) || math.IsNaN(f):
		return nil, errorAt(n, "%.40s is not a finite number: quote it as a string", n.Value)
	}
	return strconv.AppendFloat(out, f, 'e', -1, 64), nil
}

// Package yamljson converts YAML to JSON that has every key and scalar on its original
// line. A reader of JSON thus accepts YAML with the same checks, and its errors give
// the right line.
package yamljson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

const (
	// maxExpansion and minBudget bound the work and the output, which aliases could
	// otherwise make exponential: minBudget bytes plus maxExpansion times the input.
	maxExpansion = 16
	minBudget    = 1 << 20
	// maxDepth exceeds the depth of any valid state, and ends the expansion of an alias
	// that contains itself.
	maxDepth = 128
)

// HasExtension reports whether the file name ends in .yaml or .yml.
func HasExtension(name string) bool {
	extension := strings.ToLower(filepath.Ext(name))
	return extension == ".yaml" || extension == ".yml"
}

// IsYAML reports whether a settings file is to be read as YAML. The extension decides
// if it is that of YAML or JSON. Otherwise, text is YAML unless it is empty or begins
// like a JSON object, array or comment.
func IsYAML(name string, text []byte) bool {
	text = bytes.TrimSpace(text)
	return HasExtension(name) || !strings.EqualFold(filepath.Ext(name), ".json") && len(text) > 0 && !bytes.ContainsAny(text[:1], "{[/")
}

// Convert converts one YAML document in UTF-8 to JSON. It expands aliases and merge
// keys. It rejects duplicate keys, unknown tags, a second document, and aliases that
// multiply the size by more than 16, beyond 1 MiB. Errors give the line where it is known.
func Convert(text []byte, scalars Scalars) ([]byte, error) {
	c := converter{scalars: scalars}
	_, err := c.convert(text)
	return c.out, err
}

// ErrPlainText reports a document that is one unquoted string. Almost any text is valid YAML of that kind.
var ErrPlainText = errors.New("it seems to be plain text: YAML needs a colon and a space after each key, and quotes around a single string")

// ConvertData is like [Convert] with [Typed]. It also returns a note, with its line, for each value that
// gstate prints in another spelling, such as the number 1.20. Its author may have meant a string.
// It fails with [ErrPlainText] for a document that is one unquoted string.
func ConvertData(text []byte) (converted []byte, notes []string, err error) {
	c := converter{scalars: Typed, noted: map[*yaml.Node]bool{}}
	root, err := c.convert(text)
	if err == nil && root.Style == 0 && bytes.HasPrefix(bytes.TrimSpace(c.out), []byte(`"`)) {
		return nil, nil, ErrPlainText
	}
	return c.out, c.notes, err
}

func (c *converter) convert(text []byte) (root *yaml.Node, err error) {
	root, err = parse(text)
	if err != nil {
		return nil, err
	}
	c.line, c.budget = 1, minBudget+maxExpansion*len(text)
	return root, c.value(root, 0)
}

// parse returns the content of the only document in text.
func parse(text []byte) (*yaml.Node, error) {
	text, err := forParser(text)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var root *yaml.Node
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); err == io.EOF {
			break
		} else if err != nil {
			return nil, syntaxError(text, err)
		}
		switch n := document.Content[0]; {
		case n.ShortTag() == "!!null" && n.Value == "": // a stray "---"
		case root != nil:
			return nil, errorAt(&document, "a second YAML document begins, and a stream of several is not supported: put each in a file of its own, or join them under keys or in a list")
		case n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 && marker.MatchString(n.Value) && marker.Match(text[len(prologue.Find(text)):]):
			// The parser does not end an unindented block scalar at a marker.
			return nil, errorAt(n, "a line with --- or ... follows this text: remove it, and any second YAML document")
		default:
			root = n
		}
	}
	if root == nil {
		return nil, errors.New("the YAML document is empty")
	}
	return root, nil
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return &textfile.Error{Line: n.Line, Column: n.Column, Err: fmt.Errorf(format, args...)}
}

type converter struct {
	scalars Scalars
	out     []byte
	// line is the line on which out ends.
	line int
	// budget is the remaining work, in nodes visited plus bytes of their text.
	budget int
	// notes are those of ConvertData, and noted has their nodes, which aliases repeat. It is nil if no notes are wanted.
	notes []string
	noted map[*yaml.Node]bool
}

// noteSpelling adds a note if the plain scalar n, whose JSON is converted, does not print back as typed.
func (c *converter) noteSpelling(n *yaml.Node, converted []byte) {
	if c.noted == nil || c.noted[n] || n.Style != 0 || converted[0] == '"' || n.Value == "" || n.Value == "~" {
		return
	}
	value, err := tree.ParseJSON(converted)
	if err == nil && value.String() != n.Value {
		c.noted[n] = true
		c.notes = append(c.notes, fmt.Sprintf("line %d: %.40s is read as %v; quote it if it is text", n.Line, n.Value, value))
	}
}

// visit charges n to the budget, and returns n or the node that it is an alias of.
func (c *converter) visit(n *yaml.Node, depth int) (*yaml.Node, error) {
	target := n
	if n.Kind == yaml.AliasNode {
		target = n.Alias
	}
	if c.budget -= 4 + len(target.Value); c.budget < 0 {
		return nil, errorAt(n, "aliases expand the document to more than %d times its size", maxExpansion)
	}
	if depth > maxDepth {
		return nil, errorAt(n, "nested more than %d levels deep, or an alias contains itself", maxDepth)
	}
	return target, nil
}

// advance continues the output on the line of n, unless it is already past that line.
func (c *converter) advance(n *yaml.Node) {
	for ; c.line < n.Line; c.line++ {
		c.out = append(c.out, '\n')
	}
}

func (c *converter) value(n *yaml.Node, depth int) error {
	c.advance(n)
	n, err := c.visit(n, depth)
	if err != nil {
		return err
	}
	switch {
	case n.Kind == yaml.ScalarNode:
		start := len(c.out)
		c.out, err = c.scalars.append(c.out, n)
		if err == nil {
			c.noteSpelling(n, c.out[start:])
		}
		return err
	case n.ShortTag() == "!!seq":
		c.out = append(c.out, '[')
		for _, element := range n.Content {
			c.separate()
			if err := c.value(element, depth+1); err != nil {
				return err
			}
		}
		c.out = append(c.out, ']')
		return nil
	case n.ShortTag() == "!!map":
		c.out = append(c.out, '{')
		err := c.members(n, map[string]bool{}, depth)
		c.out = append(c.out, '}')
		return err
	}
	return errorAt(n, "unsupported tag %.40q", n.Tag)
}

// separate writes a comma, unless an array or object has just begun.
func (c *converter) separate() {
	if last := c.out[len(c.out)-1]; last != '[' && last != '{' {
		c.out = append(c.out, ',')
	}
}

// members writes those members of a mapping that are not in written. The mapping's own
// keys come first, because they override merged ones.
func (c *converter) members(mapping *yaml.Node, written map[string]bool, depth int) error {
	if mapping.Kind != yaml.MappingNode {
		return errorAt(mapping, "want a mapping")
	}
	own := map[string]bool{}
	var merged []*yaml.Node
	for i := 0; i < len(mapping.Content); i += 2 {
		at, value := mapping.Content[i], mapping.Content[i+1]
		key, err := c.visit(at, depth)
		switch {
		case err != nil:
			return err
		case key.Kind != yaml.ScalarNode:
			return errorAt(at, "a key must be a string")
		case key.ShortTag() == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = append(merged, value.Content...)
			continue
		case key.ShortTag() == "!!merge":
			merged = append(merged, value)
			continue
		case own[key.Value]:
			return errorAt(at, "%.80q appears twice", key.Value)
		}
		if own[key.Value] = true; written[key.Value] {
			continue
		}
		written[key.Value] = true
		c.separate()
		c.advance(at)
		c.out = append(appendString(c.out, key.Value), ':')
		if err := c.value(value, depth+1); err != nil {
			return err
		}
	}
	for _, source := range merged {
		source, err := c.visit(source, depth+1)
		if err == nil {
			err = c.members(source, written, depth+1)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func appendString(out []byte, text string) []byte {
	quoted, _ := json.Marshal(text) // a string cannot fail
	return append(out, quoted...)
}

var (
	// prologue matches the directives and comments before the first "---".
	prologue = regexp.MustCompile(`\A(?:(?:%[^\r\n]*|[ \t]*(?:#[^\r\n]*)?)[\r\n])*---`)
	// directive matches the name of a directive, and a version if that is 1.x.
	directive = regexp.MustCompile(`(?m)^%(\S+)([ \t]+1\.\d+)?`)
	// marker matches the start or end of a document.
	marker = regexp.MustCompile(`(?m)^(---|\.\.\.)\s`)
)

// forParser adapts text to the parser, which knows only the directives and line breaks of YAML 1.1.
// It keeps every line in its place.
func forParser(text []byte) ([]byte, error) {
	if at := bytes.IndexAny(text, "\u0085\u2028\u2029"); at >= 0 {
		return nil, textfile.ErrorAt(text, at, errors.New(`this invisible character is a line break in YAML 1.1, but not in 1.2: `+
			`remove it, or write \u0085, \u2028 or \u2029 in double quotes`))
	}
	start := prologue.Find(text)
	return append(directive.ReplaceAllFunc(start, func(found []byte) []byte {
		switch parts := directive.FindSubmatch(found); {
		case string(parts[1]) == "YAML" && parts[2] != nil:
			return []byte("%YAML 1.1")
		case string(parts[1]) == "YAML", string(parts[1]) == "TAG":
			return found
		}
		return []byte("#") // other directives are reserved, and have no meaning
	}), text[len(start):]...), nil
}

// syntaxError locates and rewords err, the parser's error for text.
func syntaxError(text []byte, err error) error {
	load, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err
	}
	reason, line := load.Message, load.Mark.Line
	if strings.Contains(load.ContextMsg, "simple key") || strings.Contains(reason, "end of stream") {
		line = load.ContextMark.Line // where the unfinished key or string begins
	}
	switch {
	case line == 0: // a character that YAML forbids has only an offset
		line = textfile.ErrorAt(text, load.Mark.Index, nil).Line
	case bytes.Contains(text, []byte(":\u00a0")):
		reason += " (replace the no-break space after a colon with a space)"
	case bytes.HasPrefix(text, []byte("```")):
		reason += " (remove the Markdown fence)"
	case strings.Contains(reason, "cannot start any token"):
		reason += " (indent with spaces, not tabs, and quote a value that is - or begins with @, % or `)"
	case strings.Contains(reason, "incompatible YAML document"):
		reason += " (want only one document, of version 1.x)"
	}
	return &textfile.Error{Line: line, Err: errors.New("invalid YAML: " + reason)}
}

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

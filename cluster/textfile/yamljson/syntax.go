package yamljson

import (
	"bytes"
	"errors"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"example.com/gstate/cluster/textfile"
)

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

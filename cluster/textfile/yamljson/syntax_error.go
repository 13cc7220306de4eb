package yamljson

import (
	"bytes"
	"errors"
	"regexp"
	"sort"
	"strings"

	"go.yaml.in/yaml/v3"

	"example.com/gstate/cluster/textfile"
)

var parserPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// syntaxError locates and rewords err, the parser's error for text. The parser's own line is
// often that of the enclosing block, off by one, or absent. So the line is found by
// bisection: it is the last one of the shortest prefix that fails with the same error.
func syntaxError(text []byte, err error) error {
	var ends []int
	end := 0
	for line := range bytes.Lines(text) {
		end += len(line)
		ends = append(ends, end)
	}
	index := sort.Search(len(ends)-1, func(i int) bool { return firstError(text[:ends[i]]).Error() == err.Error() })
	reason := parserPrefix.ReplaceAllString(err.Error(), "")
	switch {
	case bytes.Contains(text[:ends[index]], []byte(":\u00a0")):
		reason += " (replace the no-break space after a colon with a space)"
	case strings.Contains(reason, "cannot start any token"):
		reason += " (indent with spaces, not tabs, and quote a value that begins with @, % or `)"
	}
	return &textfile.Error{Line: index + 1, Err: errors.New("invalid YAML: " + reason)}
}

// firstError returns the error that ends the parsing of text, which is io.EOF if it is valid.
func firstError(text []byte) error {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		if err := decoder.Decode(new(yaml.Node)); err != nil {
			return err
		}
	}
}

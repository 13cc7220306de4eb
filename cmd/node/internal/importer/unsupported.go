package importer

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"regexp"

	"example.com/gstate/internal/textfile/yamljson"
)

var (
	// preamble matches the blank lines and comments before the first content of a file.
	preamble = regexp.MustCompile(`\A(?:\s|[#;!].*|---\s)*`)
	// assignment matches the start of a line such as DB_HOST=db1.
	assignment = regexp.MustCompile(`\A(?:export\s+)?[\pL\d_][\pL\d_.-]*[ \t]*=`)
	// section matches a line such as [db] that an assignment follows. Without one, it could be a list.
	section = regexp.MustCompile(`(?m)^\[.+\].*\n(?:\s|[#;].*)*[\pL\d_"][^=\n]*=`)
	// structured matches the start of a JSON or YAML collection, or of a JSON comment.
	structured = regexp.MustCompile(`\A(?:[{\[/]|-\s|[^,;\t\n]*:\s)`)
	markup     = regexp.MustCompile(`\A<[?!\pL]`)
)

// explainJSON adds what text seems to be to err, the error of reading it as JSON. It advises another option only
// if the format was detected.
func explainJSON(name string, text []byte, detected bool, err error) error {
	if detected && etcdKeyLine.Match(text) {
		return fmt.Errorf("%w (for etcdctl, add -w json)", err)
	}
	unsupported := unsupportedFormat(text)
	switch {
	case unsupported != nil:
		return fmt.Errorf("%w (%w)", err, unsupported)
	case isPlainText(text):
		return fmt.Errorf("%w (it seems to be plain text, neither JSON nor YAML)", err)
	case detected && yamljson.IsYAML(name, text):
		return fmt.Errorf("%w (for YAML, add --format yaml)", err)
	}
	return err
}

// explainYAML adds what text seems to be to err, the error of reading it as YAML.
func explainYAML(text []byte, err error) error {
	unsupported := unsupportedFormat(text)
	switch {
	case unsupported == nil:
		return err
	case errors.Is(err, yamljson.ErrPlainText):
		return unsupported
	}
	return fmt.Errorf("%w (%w)", err, unsupported)
}

func isPlainText(text []byte) bool {
	if structured.Match(contentOf(text)) {
		return false // a large JSON file with one mistake is not parsed again
	}
	_, _, err := yamljson.ConvertData(text)
	return errors.Is(err, yamljson.ErrPlainText)
}

func contentOf(text []byte) []byte { return text[len(preamble.Find(text)):] }

// unsupportedFormat returns an error that names the format of text, or nil if text resembles none of the common
// formats that cannot be imported. It only explains why a parser has failed, and never decides about valid input.
func unsupportedFormat(text []byte) error {
	content := contentOf(text)
	var format string
	switch {
	case (bytes.HasPrefix(content, []byte("[")) || assignment.Match(content)) && section.Match(content):
		format = "INI or TOML"
	case assignment.Match(content):
		format = "KEY=VALUE lines, as in a .env, properties or TOML file"
	case markup.Match(content):
		format = "XML or HTML"
	case !structured.Match(content) && isTable(content):
		format = "CSV or TSV"
	default:
		return nil
	}
	return fmt.Errorf("it seems to be %s, which cannot be imported: convert it to JSON or YAML", format)
}

// isTable reports whether text begins with two rows that have the same number of fields, and more than one.
func isTable(text []byte) bool {
	for _, separator := range ",;\t" {
		rows := csv.NewReader(bytes.NewReader(text))
		rows.Comma = separator
		first, _ := rows.Read()
		_, err := rows.Read()
		if err == nil && len(first) > 1 {
			return true
		}
	}
	return false
}

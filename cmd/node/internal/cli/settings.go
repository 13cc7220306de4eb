package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/internal/serve/nodeflags"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/internal/textfile/yamljson"
)

// EnvironmentPrefix begins the name of every environment variable that this
// program reads.
const EnvironmentPrefix = nodeflags.EnvironmentPrefix

// FillFlags is nodeflags.Fill for the flags of cmd. Its error is a usage error.
func FillFlags(cmd *cobra.Command, names []string, sources ...nodeflags.Source) error {
	if err := nodeflags.Fill(cmd.Flags(), names, sources...); err != nil {
		return Usagef(cmd, "%w", err)
	}
	return nil
}

// WithoutPath unwraps an *os.PathError, for messages that already name the path.
func WithoutPath(err error) error {
	if wrapped, ok := errors.AsType[*os.PathError](err); ok {
		return wrapped.Err
	}
	return err
}

// maxConfigBytes is far above any real config file, and stops the reading of a wrong one.
const maxConfigBytes = 1 << 20

type setting struct {
	line int
	// value is decoded JSON. Numbers are kept as written, so they lose no precision.
	value any
}

// FromFile returns the source for a config file, a JSON object or YAML mapping keyed by flag
// names. It rejects keys that are not in names. A null or an empty list counts as unset.
func FromFile(path string, names []string) (nodeflags.Source, error) {
	text, err := ReadTextFile(path, maxConfigBytes)
	if located, ok := errors.AsType[*textfile.Error](err); ok {
		err = located // without the path
	}
	var settings map[string]setting
	if err == nil {
		settings, err = parseSettings(path, text)
	}
	if err != nil {
		return nodeflags.Source{}, fmt.Errorf("config file %s: %w", path, WithoutPath(err))
	}
	source := nodeflags.Source{Label: func(flag string) string {
		return fmt.Sprintf("config file %s: line %d: %q", path, settings[flag].line, flag)
	}}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if value := settings[key].value; value == nil || value == "" {
			source.Empty = append(source.Empty, source.Label(key))
		}
		if !slices.Contains(names, key) {
			return nodeflags.Source{}, fmt.Errorf("config file %s: line %d: unknown setting %q: want one of %s", path, settings[key].line, key, strings.Join(names, ", "))
		}
	}
	source.IsEmpty = func(flag string) bool {
		entry, mentioned := settings[flag]
		list, isList := entry.value.([]any)
		return mentioned && (entry.value == nil || isList && len(list) == 0 || entry.value == "" && nodeflags.IsProtective(flag))
	}
	source.Lookup = func(flag *pflag.Flag) (string, bool, error) {
		value := settings[flag.Name].value
		if value == nil || source.IsEmpty(flag.Name) {
			return "", false, nil
		}
		text, err := settingText(flag, value)
		return text, true, err
	}
	return source, nil
}

// parseSettings parses the text of the named config file. Keys may have underscores for hyphens.
func parseSettings(name string, text []byte) (_ map[string]setting, err error) {
	if yamljson.IsYAML(name, text) {
		if text, err = yamljson.Convert(text, yamljson.AsText); err != nil {
			return nil, err
		}
	}
	if err := json.Unmarshal(text, new(json.RawMessage)); err != nil {
		if json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)) == nil {
			return nil, fmt.Errorf("unexpected data after the JSON object: %w", textfile.LocateJSONError(text, err))
		}
		return nil, fmt.Errorf("not a JSON object: %w", textfile.LocateJSONError(text, err))
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if open, _ := decoder.Token(); open != json.Delim('{') {
		return nil, errors.New("not a JSON object or YAML mapping: want settings such as `id: a`")
	}
	settings := map[string]setting{}
	for line, counted := 1, int64(0); decoder.More(); {
		token, _ := decoder.Token() // the text is valid
		key, _ := token.(string)
		line += bytes.Count(text[counted:decoder.InputOffset()], []byte("\n"))
		counted = decoder.InputOffset()
		entry := setting{line: line}
		key = strings.ReplaceAll(key, "_", "-")
		if first, ok := settings[key]; ok {
			return nil, fmt.Errorf("line %d: %q is already set in line %d", line, key, first.line)
		}
		if entry.value, err = decodeValue(decoder); err != nil {
			return nil, fmt.Errorf("line %d: %q: %w", line, key, err)
		}
		settings[key] = entry
	}
	return settings, nil
}

// decodeValue reads the next value of valid JSON. Unlike Decode, it rejects duplicate keys.
func decodeValue(decoder *json.Decoder) (any, error) {
	open, err := decoder.Token()
	if _, nested := open.(json.Delim); !nested {
		return open, err
	}
	var list []any
	for err == nil && decoder.More() { // an object is read as a list of alternating keys and values
		var value any
		value, err = decodeValue(decoder)
		list = append(list, value)
	}
	if _, _ = decoder.Token(); err != nil || open == json.Delim('[') {
		return list, err
	}
	object := map[string]any{}
	for pair := range slices.Chunk(list, 2) {
		key, _ := pair[0].(string)
		if _, ok := object[key]; ok {
			return nil, fmt.Errorf("%q appears twice", key)
		}
		object[key] = pair[1]
	}
	return object, nil
}

// ambiguousInteger matches what may be octal, as 0100, or have a separator of thousands, as 10.000.
var ambiguousInteger = regexp.MustCompile(`^\s*(0[0-9_]+|[1-9][0-9]{0,2}\.000)\s*$`)

// settingText converts a value to the command-line syntax of flag.
func settingText(flag *pflag.Flag, value any) (string, error) {
	kind := flag.Value.Type()
	_, isPeers := flag.Value.(*nodeflags.PeerList)
	text, isScalar := scalarText(value)
	switch {
	case isScalar && kind == "bool":
		return boolText(text), nil
	case isScalar && kind == "uint64" && ambiguousInteger.MatchString(text):
		return "", fmt.Errorf("%s is ambiguous: write it without leading zeros or a point", text)
	case isScalar && kind != "string":
		return inDigits(text), nil
	case isScalar:
		return text, nil
	case kind == "string" || kind == "bool":
		return "", errors.New("want a single value, not a list or an object")
	}
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	var texts []string
	for _, element := range list {
		object, isObject := element.(map[string]any)
		if text, ok := scalarText(element); ok && isPeers && !strings.Contains(text, "=") {
			return "", fmt.Errorf("%q: want id=host:port", text)
		} else if ok {
			texts = append(texts, text)
			continue
		} else if !isObject || !isPeers {
			return "", errors.New("want a value or a list of values")
		}
		if id, ok := scalarText(object["id"]); ok && isList && len(object) == 2 && object["address"] != nil {
			object = map[string]any{id: object["address"]}
		}
		for _, id := range slices.Sorted(maps.Keys(object)) {
			address, ok := object[id].(string)
			if !ok {
				return "", fmt.Errorf("%q: want a string", id)
			}
			texts = append(texts, id+"="+address)
		}
	}
	return strings.Join(texts, ","), nil
}

func scalarText(value any) (string, bool) {
	switch value.(type) {
	case string, json.Number, bool:
		return fmt.Sprint(value), true
	}
	return "", false
}

// boolText translates the booleans of YAML 1.1.
func boolText(text string) string {
	switch strings.ToLower(text) {
	case "yes", "on":
		return "true"
	case "no", "off":
		return "false"
	}
	return text
}

// inDigits rewrites a whole number such as 1e9 or 1200.0 in digits, and returns other text unchanged.
func inDigits(text string) string {
	if f, err := strconv.ParseFloat(text, 64); err == nil && strings.ContainsAny(text, "eE.") && f == math.Trunc(f) && math.Abs(f) <= 1<<53 {
		return strconv.FormatFloat(f, 'f', 0, 64)
	}
	return text
}

// ReadText reads r to its end and returns the text as UTF-8. It fails for more than limit
// bytes, and for an encoding that textfile.Decode rejects. name describes r in errors.
func ReadText(r io.Reader, name string, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// ReadTextFile is like ReadText for the file at path.
func ReadTextFile(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadText(file, path, limit)
}

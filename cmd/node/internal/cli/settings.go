package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/internal/textfile"
	"github.com/spf13/cobra"
)

// EnvironmentPrefix begins the name of every environment variable that this
// program reads.
const EnvironmentPrefix = "GSTATE_"

// Source supplies values for flags that are not on the command line.
type Source struct {
	// label describes a flag's origin for errors, as in "environment variable GSTATE_ID".
	label func(flag string) string
	// lookup returns a flag's value and whether it is set.
	lookup func(flag string) (string, bool)
}

// FillFlags sets each named flag that is not on the command line from the first source that has it.
// Values are parsed like command-line values, and an error names the source.
func FillFlags(cmd *cobra.Command, names []string, sources ...Source) error {
	for _, name := range names {
		for _, from := range sources {
			text, ok := from.lookup(name)
			if !ok || cmd.Flags().Changed(name) {
				continue
			}
			if err := cmd.Flags().Set(name, text); err != nil {
				return Usagef(cmd, "%s: %w", from.label(name), err)
			}
		}
	}
	return nil
}

// environmentName returns a flag's variable name, such as GSTATE_SNAPSHOT_AGE for --snapshot-age.
func environmentName(flag string) string {
	return EnvironmentPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// FromEnvironment returns the source for environment variables. An empty variable counts as unset,
// because that is how service managers and Compose files unset one.
func FromEnvironment() Source {
	return Source{
		label: func(flag string) string { return "environment variable " + environmentName(flag) },
		lookup: func(flag string) (string, bool) {
			text := os.Getenv(environmentName(flag))
			return text, text != ""
		},
	}
}

// FromFile returns the source for a config file, a JSON object keyed by flag names. It rejects keys
// that are not in names, and values of unsupported types.
func FromFile(path string, names []string) (Source, error) {
	texts, err := readSettings(path)
	if err != nil {
		return Source{}, fmt.Errorf("config file %s: %w", path, err)
	}
	for _, key := range slices.Sorted(maps.Keys(texts)) {
		if !slices.Contains(names, key) {
			return Source{}, fmt.Errorf("config file %s: unknown setting %q: want one of %s", path, key, strings.Join(names, ", "))
		}
	}
	return Source{
		label:  func(flag string) string { return fmt.Sprintf("config file %s: %q", path, flag) },
		lookup: func(flag string) (string, bool) { text, ok := texts[flag]; return text, ok },
	}, nil
}

// readSettings reads a config file and converts each value to flag syntax. Numbers are kept as
// written, so they lose no precision.
func readSettings(path string) (map[string]string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, WithoutPath(err)
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var values map[string]any
	if err := decoder.Decode(&values); err != nil {
		return nil, fmt.Errorf("not a JSON object: %w", textfile.LocateJSONError(data, err))
	}
	if _, err := decoder.Token(); err != io.EOF {
		return nil, errors.New("unexpected data after the JSON object")
	}
	texts := make(map[string]string, len(values))
	for key, value := range values {
		if texts[key], err = settingText(value); err != nil {
			return nil, fmt.Errorf("%q: %w", key, err)
		}
	}
	return texts, nil
}

// settingText converts a JSON value to flag syntax. An object becomes key=value,key=value.
func settingText(value any) (string, error) {
	switch value := value.(type) {
	case string:
		return value, nil
	case json.Number:
		return value.String(), nil
	case bool:
		return strconv.FormatBool(value), nil
	case map[string]any:
		pairs := make([]string, 0, len(value))
		for _, key := range slices.Sorted(maps.Keys(value)) {
			text, ok := value[key].(string)
			if !ok {
				return "", fmt.Errorf("%q: want a string", key)
			}
			pairs = append(pairs, key+"="+text)
		}
		return strings.Join(pairs, ","), nil
	}
	return "", errors.New("want a string, a number, true, false, or an object of strings")
}

// WithoutPath unwraps an *os.PathError, for messages that already name the path.
func WithoutPath(err error) error {
	if wrapped, ok := errors.AsType[*os.PathError](err); ok {
		return wrapped.Err
	}
	return err
}

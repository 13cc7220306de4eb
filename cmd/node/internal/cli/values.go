package cli

import (
	"errors"
	"fmt"
	"math/big"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/s3"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/term"
)

// translated is a flag value that rewrites its input into the syntax of the value that it wraps.
// The environment and the config file go through Set too, so they accept the same forms.
type translated struct {
	pflag.Value
	translate func(string) (string, error)
}

func (v translated) Set(text string) error {
	text, err := v.translate(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

// AcceptTypedForms makes the durations, sizes, addresses and lists among flags accept what people
// type: 1d12h, 64MB, 8001, and "a, b,". A size or an address is a flag whose usage has the
// placeholder `size` or `address`. The entries of a list may also be separated by spaces alone,
// unless its placeholder is `names`.
func AcceptTypedForms(flags *pflag.FlagSet) {
	flags.VisitAll(func(flag *pflag.Flag) {
		switch placeholder, _ := pflag.UnquoteUsage(flag); {
		case flag.Value.Type() == "duration":
			flag.Value = translated{flag.Value, durationText}
		case flag.Value.Type() == "string" && placeholder == "address":
			flag.Value = translated{flag.Value, func(text string) (string, error) { return WithColon(text), nil }}
		case flag.Value.Type() == "stringSlice":
			flag.Value = translated{flag.Value, func(text string) (string, error) { return listText(text, placeholder != "names"), nil }}
		case placeholder == "path":
			flag.Value = translated{flag.Value, func(text string) (string, error) { return term.QuoteEscapedKeys(text), nil }}
		case placeholder == "size":
			flag.Value = translated{flag.Value, sizeText}
		default:
			return
		}
		if flag.DefValue == "0s" || flag.DefValue == "[]" {
			flag.DefValue = "" // pflag omits these from the help only for its own types
		}
	})
}

func durationText(text string) (string, error) {
	d, err := api.ParseDuration(text)
	return d.String(), err
}

// WithColon rewrites a bare port such as 8001 as :8001, and returns other addresses unchanged.
func WithColon(address string) string {
	if _, err := strconv.ParseUint(address, 10, 16); err == nil {
		return ":" + address
	}
	return address
}

// listText removes empty entries and the space around entries. A list with CSV quotes is unchanged.
func listText(text string, splitAtSpace bool) string {
	if strings.Contains(text, `"`) {
		return text
	}
	var entries []string
	for entry := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || splitAtSpace && unicode.IsSpace(r) }) {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return strings.Join(entries, ",")
}

// sizeWithUnit matches a number, a unit prefix, and the i of a binary unit.
var sizeWithUnit = regexp.MustCompile(`^(\d{1,20}(?:\.\d{1,20})?) *(?:([kmgt])(i?))?b?$`)

// sizeText converts a size to a number of bytes, rounded down. MB is 10^6 bytes and MiB is 2^20.
func sizeText(text string) (string, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if _, err := strconv.ParseUint(text, 0, 64); err == nil {
		return text, nil
	}
	parts := sizeWithUnit.FindStringSubmatch(text)
	if parts == nil || parts[2] == "" && strings.Contains(text, ".") {
		return "", errors.New("want a number of bytes, or a size such as 512KB, 64MiB or 1.5GB")
	}
	size, _ := new(big.Rat).SetString(parts[1]) // the pattern admits only decimals
	if parts[2] != "" {
		base := big.NewRat(1000, 1)
		if parts[3] != "" {
			base.SetInt64(1024)
		}
		for range strings.Index("kmgt", parts[2]) + 1 {
			size.Mul(size, base)
		}
	}
	bytes := new(big.Int).Quo(size.Num(), size.Denom())
	if !bytes.IsUint64() {
		return "", errors.New("a size must be less than 2^64 bytes")
	}
	return bytes.String(), nil
}

// Choice returns a flag value that stores one of choices in *value. kind names it in the help.
func Choice[T ~string](value *T, kind string, choices ...T) pflag.Value {
	return &choice[T]{value, kind, choices}
}

type choice[T ~string] struct {
	value   *T
	kind    string
	choices []T
}

func (c *choice[T]) String() string { return string(*c.value) }
func (c *choice[T]) Type() string   { return c.kind }

func (c *choice[T]) Set(text string) error {
	if !slices.Contains(c.choices, T(text)) {
		return fmt.Errorf("want one of %q", c.choices)
	}
	*c.value = T(text)
	return nil
}

// IsStore reports whether location is a URL or a directory, rather than a file.
func IsStore(location string) bool {
	info, err := os.Stat(location)
	return strings.Contains(location, "://") || err == nil && info.IsDir()
}

// OpenArchive returns the backups at a directory or S3 URL, or the single backup that location names: a
// file, or an object that ends in .gstate or .age. Its errors do not quote a URL, which may hold a secret.
func OpenArchive(location string, cipher backup.Cipher) (_ *backup.Archive, err error) {
	archive := &backup.Archive{Cipher: cipher}
	switch object, query, _ := strings.Cut(location, "?"); {
	case strings.HasPrefix(location, "s3://"):
		if prefix, name := path.Split(object); prefix != "s3://" && (path.Ext(name) == ".gstate" || path.Ext(name) == ".age") {
			location, archive.Name = prefix+"?"+query, name
		}
		archive.Store, err = s3.Open(location, os.Getenv)
	case strings.Contains(location, "://"):
		err = errors.New("want a path or s3://bucket/prefix; the URL of an S3 server belongs in AWS_ENDPOINT_URL")
	default:
		if info, err := os.Stat(location); err == nil && !info.IsDir() {
			location, archive.Name = filepath.Dir(location), filepath.Base(location)
		}
		archive.Store = backup.Dir(location)
	}
	return archive, err
}

package nodeflags

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// translated is a flag value that rewrites its input into the syntax of the value that it wraps.
// The environment and the config file go through Set too, so they accept the same forms.
type translated struct {
	pflag.Value
	translate func(string) (string, error)
}

// Translate makes a flag rewrite each value before it parses it.
func Translate(flag *pflag.Flag, translate func(string) (string, error)) {
	flag.Value = translated{flag.Value, translate}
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
// unless its placeholder is `names`. It also makes the protective flags reject an empty value.
func AcceptTypedForms(flags *pflag.FlagSet) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if IsProtective(flag.Name) {
			defer func() { flag.Value = translated{flag.Value, rejectEmpty} }()
		}
		switch placeholder, _ := pflag.UnquoteUsage(flag); {
		case flag.Value.Type() == "duration":
			flag.Value = translated{flag.Value, durationText}
		case flag.Value.Type() == "string" && placeholder == "address":
			flag.Value = translated{flag.Value, func(text string) (string, error) { return WithColon(text), nil }}
		case flag.Value.Type() == "stringSlice":
			flag.Value = translated{flag.Value, func(text string) (string, error) { return listText(text, placeholder != "names"), nil }}
		case placeholder == "size":
			flag.Value = translated{flag.Value, sizeText}
			flag.DefValue = inMebibytes(flag.DefValue)
		default:
			return
		}
		if flag.DefValue == "0s" || flag.DefValue == "[]" {
			flag.DefValue = "" // pflag omits these from the help only for its own types
		}
	})
}

// protective names the flags without which data or access is unprotected. An empty value on the command line is more
// likely an unset shell variable than a wish to do without the protection. A missing token or key only denies access.
var protective = []string{"backup-recipient", "backup-to", "restore-from", "certs", "config", "policy"}

// IsProtective reports whether the named flag must not be empty on the command line.
func IsProtective(flag string) bool { return slices.Contains(protective, flag) }

var errEmpty = errors.New("the value is empty: give one, or remove the setting to do without it")

func rejectEmpty(text string) (string, error) {
	if strings.Trim(text, " \t\r\n,\"") == "" {
		return "", errEmpty
	}
	return text, nil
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
		entry = strings.TrimSpace(entry)
		if entry != "" {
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

// inMebibytes rewrites a number of bytes for the help, if it is a positive number of whole MiB.
func inMebibytes(text string) string {
	bytes, err := strconv.ParseUint(text, 10, 64)
	if err != nil || bytes == 0 || bytes%(1<<20) != 0 {
		return text
	}
	return fmt.Sprint(bytes>>20, "MiB")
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

// PeerList is a pflag.Value for a list of members: a=host:port,b=host:port.
type PeerList []cluster.Peer

func (l *PeerList) String() string {
	pairs := make([]string, len(*l))
	for i, peer := range *l {
		pairs[i] = peer.ID + "=" + peer.Address
	}
	return strings.Join(pairs, ",")
}

// Set replaces the list. It rejects malformed entries and duplicate IDs.
func (l *PeerList) Set(text string) error {
	*l = nil
	for _, pair := range peerEntries(text) {
		id, address, ok := strings.Cut(pair, "=")
		id, address = strings.TrimSpace(id), strings.TrimSpace(address)
		if !ok || id == "" || address == "" {
			return fmt.Errorf("%q: want id=host:port", pair)
		}
		if slices.ContainsFunc(*l, func(known cluster.Peer) bool { return known.ID == id }) {
			return errors.New("member " + id + " is listed twice")
		}
		*l = append(*l, cluster.Peer{ID: id, Address: address})
	}
	return nil
}

// peerEntries splits a list at commas, and at the spaces between two entries. A single entry is not
// split, because an ID may contain spaces.
func peerEntries(text string) (entries []string) {
	for entry := range strings.SplitSeq(listText(text, false), ",") {
		if strings.Count(entry, "=") > 1 {
			entries = append(entries, strings.Fields(entry)...)
		} else {
			entries = append(entries, entry)
		}
	}
	return entries
}

func (l *PeerList) Type() string { return "id=address,..." }

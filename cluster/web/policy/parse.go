package policy

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/httpapi/strictjson"
	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/internal/textfile/yamljson"
	"example.com/gstate/tree"
)

const sumPrefix = "sha256:"

var (
	errNoText        = errors.New("expected a non-empty string")
	errEmpty         = errors.New("the policy is empty; to have no callers, write {} or a comment")
	errNoCredentials = errors.New(`expected "token", "certificate" or both to identify the caller`)
)

// onlyComments matches a text whose lines are blank, comments or the markers of a YAML document.
var onlyComments = regexp.MustCompile(`^(?:\s|(?:#|//)[^\r\n]*(?:[\r\n]|$)|(?:---|\.\.\.)(?:\s|$))*$`)

// rights lists the permissions that a policy can grant.
var rights = []web.Right{web.Read, web.Write, web.Declare, web.Admin, web.Metrics, web.History}

// Parse parses a policy in the format shown in the package documentation: JSON if it
// begins with a brace, and YAML otherwise. content is UTF-8, or UTF-16 with
// a byte order mark. A text with only comments has no callers, and an empty one is an error.
// A caller, a credential or a grant without a value, as YAML has it when the value is commented out, permits nothing.
//
// Parse rejects unknown or duplicate fields, callers without credentials, and callers
// that share a token or certificate name. An error gives the line and the field,
// and never includes the value of a "token" field.
func Parse(content []byte) (*Policy, error) {
	p, err := parseFile("", content)
	if err == nil && p.unidentified != nil {
		return nil, p.unidentified
	}
	return p, err
}

// parseFile is like Parse, but lets the extension of the file name select the format, and accepts callers
// without credentials.
func parseFile(name string, content []byte) (*Policy, error) {
	text, err := textfile.Decode(content)
	switch {
	case err != nil:
		return nil, err
	case len(bytes.TrimSpace(text)) == 0: // a program is overwriting the file, or has failed to
		return nil, errEmpty
	case onlyComments.Match(text):
		return new(Policy), nil
	case yamljson.IsYAML(name, text):
		text, err = yamljson.Convert(text, yamljson.AsText)
		// A token file parses as one YAML string, which the error would quote.
		if err == nil && bytes.HasPrefix(bytes.TrimSpace(text), []byte(`"`)) {
			err = errors.New("line 1: expected an object with one entry for each caller")
		}
	}
	if err != nil {
		return nil, err
	}
	return parseJSON(text)
}

func parseJSON(text []byte) (*Policy, error) {
	var offset int64 // of the last error that the JSON reader found
	r := reader{strictjson.NewReader(text, func(at int64, err error) error { offset = at; return err }), text}
	locate := func(err error) error {
		located := textfile.JSONErrorAt(text, int(max(offset, r.Offset())), err)
		if json.Valid(text) {
			located.Column = 0 // the error names the field, and the reader is already past it
		}
		return located
	}
	p := &Policy{byToken: map[Sum]*policyEntry{}, byCertificate: map[string]*policyEntry{}}
	err := r.object(func(name string) error {
		c := &policyEntry{name: name}
		if r.skipNull() {
			return nil
		}
		if err := r.caller(c); err != nil {
			return err
		}
		if c.tokens == nil && c.certificate == "" && p.unidentified == nil {
			p.unidentified = locate(fmt.Errorf("%q: %w", name, errNoCredentials))
		}
		return p.add(c)
	})
	if err == nil {
		err = r.End("policy object")
	}
	if err != nil {
		return nil, locate(err)
	}
	return p, nil
}

// add adds a caller, unless it shares a credential with another caller.
func (p *Policy) add(c *policyEntry) error {
	other := p.byCertificate[c.certificate]
	for _, sum := range c.tokens {
		other = cmp.Or(other, p.byToken[sum])
	}
	if other != nil {
		return fmt.Errorf("same token or certificate as caller %q", other.name)
	}
	for _, sum := range c.tokens {
		// No token has the zero hash, so several callers may use it as a placeholder.
		if sum != (Sum{}) {
			p.byToken[sum] = c
		}
	}
	if c.certificate != "" {
		p.byCertificate[c.certificate] = c
	}
	p.callers = append(p.callers, c)
	return nil
}

// reader parses JSON token by token, so that errors can report their position.
type reader struct {
	strictjson.Reader
	source []byte
}

// skipNull consumes the value of the current member if it is null, and reports whether it has. An error for null would keep
// the previous policy in effect, and with it whatever was just commented out.
func (r reader) skipNull() bool {
	if !bytes.HasPrefix(bytes.TrimLeft(r.source[r.Offset():], ": \t\r\n"), []byte("null")) {
		return false
	}
	_, err := r.Token()
	return err == nil
}

// object is like Object, but prefixes any error from member with the member's name.
func (r reader) object(member func(name string) error) error {
	return r.Object(func(name string) error {
		if err := member(name); err != nil {
			return fmt.Errorf("%q: %w", name, err)
		}
		return nil
	})
}

func (r reader) caller(c *policyEntry) error {
	var rate ratelimit.Rate
	err := r.object(func(name string) (err error) {
		switch name {
		case "token":
			c.tokens, err = oneOrList(r, parseSum)
		case "certificate":
			if !r.skipNull() {
				c.certificate, err = r.text()
			}
		case "may":
			if r.skipNull() {
				return nil
			}
			err = r.object(func(path string) error {
				made, err := r.grants(path)
				c.grants = append(c.grants, made...)
				return err
			})
		case "rate":
			rate.Count, rate.Per, err = r.rate()
		case "burst":
			rate.Burst, err = r.burst()
		default:
			err = errors.New(`unknown field, expected "token", "certificate", "may", "rate" or "burst"`)
		}
		return err
	})
	if err == nil {
		c.limit, err = newLimit(rate)
	}
	return err
}

// grants reads the permission, or the list of permissions, on a path.
func (r reader) grants(text string) ([]grant, error) {
	path, err := tree.ParsePath(text)
	if err != nil {
		return nil, err
	}
	return oneOrList(r, func(value jsontext.Token) (grant, error) { return parseGrant(path, value) })
}

func parseGrant(path tree.Path, value jsontext.Token) (grant, error) {
	text := stringOf(value)
	if text == "" {
		return grant{}, errNoText
	}
	at := slices.IndexFunc(rights, func(right web.Right) bool { return right.String() == text })
	if at < 0 {
		return grant{}, fmt.Errorf("unknown permission %.20q, expected read, write, declare, admin, history or metrics, or a list of them", text)
	}
	if rights[at] == web.Metrics && len(path) > 0 {
		return grant{}, errors.New(`the permission "metrics" can be granted only on the root, ""`)
	}
	return grant{rights[at], path}, nil
}

// oneOrList reads a value or a list of values. The list may be empty, because an error would keep the
// previous policy in effect, and with it the token or permission that was just removed. The result is not nil then.
func oneOrList[T any](r reader, parse func(jsontext.Token) (T, error)) ([]T, error) {
	values := []T{}
	if r.skipNull() {
		return values, nil
	}
	token, err := r.Token()
	if err != nil {
		return nil, err
	}
	if token.Kind() != '[' {
		value, err := parse(token)
		return []T{value}, err
	}
	for {
		token, err = r.Token()
		if err != nil || token.Kind() == ']' {
			return values, err
		}
		if token.Kind() == 'n' {
			continue
		}
		value, err := parse(token)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
}

// parseSum parses a token's hash. The error omits invalid input, which may be the token itself and must not be
// logged.
func parseSum(value jsontext.Token) (sum Sum, _ error) {
	text := stringOf(value)
	if text == "" {
		return sum, errNoText
	}
	digits, ok := strings.CutPrefix(text, sumPrefix)
	if n, err := hex.Decode(sum[:], []byte(digits[:min(len(digits), 2*len(sum))])); !ok || err != nil || n != len(sum) || len(digits) != 2*n {
		return Sum{}, fmt.Errorf("expected %s and 64 hex digits: the token's hash, not the token itself", sumPrefix)
	}
	return sum, nil
}

// stringOf returns the content of a string, or "" for any other token.
func stringOf(token jsontext.Token) string {
	if token.Kind() != '"' {
		return ""
	}
	return token.String()
}

func (r reader) text() (string, error) {
	token, err := r.Token()
	text := stringOf(token)
	if err == nil && text == "" {
		err = errNoText
	}
	return text, err
}

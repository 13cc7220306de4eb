package policy

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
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

var errNoText = errors.New("expected a non-empty string")

// rights lists the permissions that a policy can grant.
var rights = []web.Right{web.Read, web.Write, web.Declare, web.Admin, web.Metrics, web.History}

// Parse parses a policy in the format shown in the package documentation: JSON if it
// begins with a brace, and YAML otherwise. content is UTF-8, or UTF-16 with
// a byte order mark.
//
// Parse rejects unknown or duplicate fields, callers without credentials, and callers
// that share a token or certificate name. An error gives the line and the field,
// and never includes the value of a "token" field.
func Parse(content []byte) (*Policy, error) { return parseFile("", content) }

// parseFile is like Parse, but lets the extension of the file name select the format.
func parseFile(name string, content []byte) (*Policy, error) {
	text, err := textfile.Decode(content)
	if err == nil && yamljson.IsYAML(name, text) {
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
	r := reader{strictjson.NewReader(text, func(at int64, err error) error { offset = at; return err })}
	p := &Policy{byToken: map[Sum]*policyEntry{}, byCertificate: map[string]*policyEntry{}}
	err := r.object(func(name string) error {
		c := &policyEntry{name: name}
		if err := r.caller(c); err != nil {
			return err
		}
		return p.add(c)
	})
	if err == nil {
		err = r.End("policy object")
	}
	if err == nil {
		return p, nil
	}
	located := textfile.JSONErrorAt(text, int(max(offset, r.Offset())), err)
	if json.Valid(text) {
		located.Column = 0 // the error names the field, and the reader is already past it
	}
	return nil, located
}

// add adds a caller, unless it has no credentials or shares one with another caller.
func (p *Policy) add(c *policyEntry) error {
	if c.tokens == nil && c.certificate == "" {
		return errors.New(`expected "token", "certificate" or both to identify the caller`)
	}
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
type reader struct{ strictjson.Reader }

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
			c.certificate, err = r.text()
		case "may":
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
	return oneOrList(r, func(value json.Token) (grant, error) { return parseGrant(path, value) })
}

func parseGrant(path tree.Path, value json.Token) (grant, error) {
	text, _ := value.(string)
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
func oneOrList[T any](r reader, parse func(json.Token) (T, error)) ([]T, error) {
	token, err := r.Token()
	if err != nil {
		return nil, err
	}
	if token != json.Delim('[') {
		value, err := parse(token)
		return []T{value}, err
	}
	values := []T{}
	for {
		token, err = r.Token()
		if err != nil || token == json.Delim(']') {
			return values, err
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
func parseSum(value json.Token) (sum Sum, _ error) {
	text, _ := value.(string)
	if text == "" {
		return sum, errNoText
	}
	digits, ok := strings.CutPrefix(text, sumPrefix)
	if n, err := hex.Decode(sum[:], []byte(digits[:min(len(digits), 2*len(sum))])); !ok || err != nil || n != len(sum) || len(digits) != 2*n {
		return Sum{}, fmt.Errorf("expected %s and 64 hex digits: the token's hash, not the token itself", sumPrefix)
	}
	return sum, nil
}

func (r reader) text() (string, error) {
	token, err := r.Token()
	text, ok := token.(string)
	if err == nil && (!ok || text == "") {
		err = errNoText
	}
	return text, err
}

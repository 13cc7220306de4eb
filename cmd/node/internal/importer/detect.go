package importer

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"example.com/gstate/internal/textfile/yamljson"
)

var (
	etcdStart = regexp.MustCompile(`^\s*\{\s*"header"\s*:\s*\{\s*"cluster_id"`)
	// etcdKeyLine matches the start of etcdctl's default output, if keys begin with a slash.
	etcdKeyLine = regexp.MustCompile(`^/[^/*]`)
)

// detect returns the format of a file, and fails if the file nearly fits one. It never infers YAML
// from content: an error message such as "Error: connection refused" in a pipe is valid YAML, and would
// replace the state.
func detect(name string, text []byte) (Format, error) {
	switch {
	case yamljson.HasExtension(name):
		return YAML, nil
	case etcdStart.Match(text) && !json.Valid(text): // damaged, for example by truncation
		return Etcd, nil
	case bytes.HasPrefix(bytes.TrimSpace(text), []byte("[")):
		return detectConsul(text)
	case bytes.Contains(text, []byte(`"kvs"`)) || bytes.Contains(text, []byte(`"cluster_id"`)):
		return detectEtcd(text)
	}
	return JSON, nil
}

// entry is an element of an array, with its members. It is nil if the element is not an object.
type entry map[string]json.RawMessage

// UnmarshalJSON accepts any value, and ignores the case of names, as the readers of both formats do.
func (e *entry) UnmarshalJSON(text []byte) error {
	var members map[string]json.RawMessage
	err := json.Unmarshal(text, &members)
	if err == nil {
		*e = make(entry, len(members))
		for name, value := range members {
			(*e)[strings.ToLower(name)] = value
		}
	}
	return nil
}

// hasOnly reports whether e has no members other than the named ones.
func (e entry) hasOnly(names ...string) bool {
	for name := range e {
		if !slices.Contains(names, name) {
			return false
		}
	}
	return true
}

// decodes reports whether e has the named member, and whether it fits target.
func (e entry) decodes(name string, target any) bool { return json.Unmarshal(e[name], target) == nil }

func detectConsul(text []byte) (Format, error) {
	var entries []entry
	err := json.Unmarshal(text, &entries)
	if err != nil {
		return JSON, nil // whose parser explains the mistake
	}
	if len(entries) == 0 {
		// Consul exports a mistyped prefix as [] and succeeds, which must not erase an item.
		return "", errors.New("it is an empty array, as from a Consul export without keys: check the prefix given to consul, or add --format json")
	}
	allFit, allBase64, anyFlags, anyText, anyBinary := true, true, false, false, false
	for _, e := range entries {
		var value []byte
		isPair := e.decodes("key", new(string)) && e.decodes("value", &value) && e["value"][0] != '['
		allBase64 = allBase64 && isPair
		allFit = allFit && isPair && e.decodes("flags", new(uint64)) && e.hasOnly("key", "flags", "value", "namespace", "partition")
		anyFlags = anyFlags || e["key"] != nil && e["flags"] != nil && e["value"] != nil
		anyText, anyBinary = anyText || len(value) > 0 && utf8.Valid(value), anyBinary || !utf8.Valid(value)
	}
	switch {
	case allFit && (anyText || !anyBinary): // words such as "true" and "prod" are base64 too, but not of text
		return Consul, nil
	case allBase64 || anyFlags:
		return "", errors.New("it resembles a Consul export, but may be a list of your own: add --format consul to decode its keys and values, or --format json to import it as it is")
	}
	return JSON, nil
}

func detectEtcd(text []byte) (Format, error) {
	var response, header entry
	var kvs []entry
	_ = json.Unmarshal(text, &response) // the parser of JSON explains a mistake
	hasHeader := response.decodes("header", &header) && header["cluster_id"] != nil && header["member_id"] != nil
	fits := hasHeader && response.hasOnly("header", "kvs", "more", "count")
	if response["kvs"] != nil {
		fits = response.decodes("kvs", &kvs) && fits
	}
	anyRevision := false
	for _, e := range kvs {
		fits = fits && e.decodes("key", new([]byte)) && e.hasOnly("key", "value", "create_revision", "mod_revision", "version", "lease")
		anyRevision = anyRevision || e["key"] != nil && e["mod_revision"] != nil
	}
	switch {
	case fits:
		return Etcd, nil
	case hasHeader || anyRevision:
		return "", errors.New("it resembles an etcd export, but may be data of your own: add --format etcd to decode its keys and values, or --format json to import it as it is")
	}
	return JSON, nil
}

package general

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/oracle"
)

// patchStep is one operation of a JSON Patch (RFC 6902).
type patchStep struct {
	Op    string       `json:"op"`
	Path  string       `json:"path"`
	Value oracle.Value `json:"value"`
}

var unescapePointer = strings.NewReplacer("~1", "/", "~0", "~")

// patch applies a JSON Patch to v, which it may modify.
func patch(v any, steps []patchStep) (any, error) {
	for _, step := range steps {
		var ok bool
		if v, ok = step.apply(v, strings.Split(step.Path, "/")[1:]); !ok {
			return nil, fmt.Errorf("the patch operation %s %q does not apply", step.Op, step.Path)
		}
	}
	return v, nil
}

func (p patchStep) apply(v any, tokens []string) (_ any, ok bool) {
	if len(tokens) == 0 {
		return p.Value.V, p.Op == "replace"
	}
	key, adds, removes := unescapePointer.Replace(tokens[0]), len(tokens) == 1 && p.Op == "add", len(tokens) == 1 && p.Op == "remove"
	switch v := v.(type) {
	case map[string]any:
		_, ok = v[key]
		switch {
		case adds:
			v[key], ok = p.Value.V, true
		case removes:
			delete(v, key)
		case ok:
			v[key], ok = p.apply(v[key], tokens[1:])
		}
		return v, ok
	case []any:
		i, err := strconv.Atoi(key)
		if key == "-" {
			i, err = len(v), nil
		}
		switch {
		case err != nil || i < 0 || i > len(v) || i == len(v) && !adds:
			return v, false
		case adds:
			return slices.Insert(v, i, p.Value.V), true
		case removes:
			return slices.Delete(v, i, i+1), true
		}
		v[i], ok = p.apply(v[i], tokens[1:])
		return v, ok
	}
	return v, false
}

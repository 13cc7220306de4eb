package cli

import (
	"encoding/json"
	"testing"
)

func FuzzSettingsFile(f *testing.F) {
	for _, seed := range []string{
		`{"id":"a"}`, `{"peers":{"a":"b"}}`, `{"log-json":true,"snapshot-bytes":1e9}`, `{"a":null}`, `[`, `{}x`, `{"peers":{"a":{}}}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		settings, err := parseSettings("settings.json", data)
		if err == nil && !json.Valid(data) {
			t.Errorf("settings %v were read from what is no JSON: %q", settings, data)
		}
	})
}

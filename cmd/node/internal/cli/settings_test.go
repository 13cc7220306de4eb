package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"example.com/gstate/internal/textfile"
)

func FuzzSettingsFile(f *testing.F) {
	for _, seed := range []string{
		`{"id":"a"}`, `{"peers":{"a":"b"}}`, `{"log-json":true,"snapshot-bytes":1e9}`, `{"a":null}`, `[`, `{}x`, `{"peers":{"a":{}}}`,
	} {
		f.Add([]byte(seed))
	}
	path := filepath.Join(f.TempDir(), "settings.json")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		texts, err := readSettings(path)
		if text, _ := textfile.Decode(data); err == nil && !json.Valid(text) {
			t.Errorf("settings %v were read from what is no JSON: %q", texts, data)
		}
	})
}

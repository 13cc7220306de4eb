package commands_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/certs"
)

func TestCertsWarnsOfARetiredCA(t *testing.T) {
	tier.Long(t)
	t.Run("plain", func(t *testing.T) { certsWarnsOfARetiredCA(t, "") })
	t.Run("byte order marks", func(t *testing.T) { certsWarnsOfARetiredCA(t, "\uFEFF") })
}

// certsWarnsOfARetiredCA puts prefix before each file that it copies.
func certsWarnsOfARetiredCA(t *testing.T, prefix string) {
	synctest.Test(t, func(t *testing.T) {
		dir, client := t.TempDir(), ""
		sign := func(store, host, warning string) {
			t.Helper()
			time.Sleep(time.Hour)
			client += "c"
			got := clitest.Run(t.Context(), "", "certs", "--out", filepath.Join(dir, store), "--peers", "a="+host+":7000", "--client", client)
			if got.Code != 0 || !strings.Contains(got.Stderr, warning) || warning == "" && got.Stderr != "" {
				t.Errorf("in %s: got %+v, want the warning %q", store, got, warning)
			}
		}
		concatenate := func(to string, from ...string) {
			var all []byte
			for _, name := range from {
				content, err := os.ReadFile(filepath.Join(dir, name))
				if err != nil {
					t.Fatal(err)
				}
				all = append(append(all, prefix...), content...)
			}
			if err := os.WriteFile(filepath.Join(dir, to), all, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		sign("certs", "production.test", "")
		sign("staging", "staging.test", "")
		sign("certs", "production.test", "")
		sign("next", "production.test", "")
		sign("certs", "production.test", "next has a newer CA")
		concatenate("both.crt", "next/authority/ca.crt", "certs/authority/ca.crt")
		sign("certs", "production.test", "both.crt lists it")
		sign("next", "production.test", "")
		sign("staging", "staging.test", "")
		// An operator puts the stored copy of the old CA back.
		concatenate("next/authority/ca.crt", "certs/authority/ca.crt")
		concatenate("next/authority/ca.key", "certs/authority/ca.key")
		sign("next", "production.test", "does not trust it")
		time.Sleep(certs.AuthorityValid)
		sign("staging", "staging.test", "it expired")
	})
}

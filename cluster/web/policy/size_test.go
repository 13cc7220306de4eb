package policy_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// manyCallers returns a policy in which caller i has the token "token-i" and the certificate "client-i", and may
// write to tenants.i. The text is both JSON and YAML.
func manyCallers(n int) string {
	entries := make([]string, n)
	for i := range entries {
		entries[i] = fmt.Sprintf(`"caller-%d": {"token": %q, "certificate": "client-%[1]d", "rate": "100/s", "may": {"tenants.%[1]d": "write"}}`,
			i, policy.SumOf(fmt.Sprint("token-", i)))
	}
	return "{" + strings.Join(entries, ",\n") + "}"
}

func TestEachOfManyCallersGetsItsOwnPermissions(t *testing.T) {
	const n = 10_000
	p := parse(t, manyCallers(n))
	for i := 0; i < n; i += 101 {
		byToken, tokenErr := p.Authorize(withToken(fmt.Sprint("Bearer token-", i)))
		byName, nameErr := p.Authorize(withCertificate(t, certs.Client(fmt.Sprint("client-", i)), time.Now().Add(time.Hour)))
		if tokenErr != nil || nameErr != nil {
			t.Fatalf("caller %d: %v, %v", i, tokenErr, nameErr)
		}
		own, other := tree.Path{"tenants", fmt.Sprint(i)}, tree.Path{"tenants", fmt.Sprint(i + 1)}
		if !byToken(web.Write, own) || !byName(web.Write, own) || byToken(web.Read, other) || byName(web.Read, other) {
			t.Errorf("caller %d has the wrong permissions", i)
		}
	}
}

var policySizes = []int{100, 1000, 10_000}

// BenchmarkLookup authorizes the last caller of a policy. The time should not depend on the number of callers.
func BenchmarkLookup(b *testing.B) {
	for _, n := range policySizes {
		b.Run(fmt.Sprint("callers=", n), func(b *testing.B) {
			p, err := policy.Parse([]byte(manyCallers(n)))
			if err != nil {
				b.Fatal(err)
			}
			r := withToken(fmt.Sprint("Bearer token-", n-1))
			for b.Loop() {
				if _, err := p.Authorize(r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkReload changes a policy's file, and authorizes one request. The time should be linear in the number of callers.
func BenchmarkReload(b *testing.B) {
	for _, format := range []string{"json", "yaml"} {
		for _, n := range policySizes {
			b.Run(fmt.Sprint(format, "/callers=", n), func(b *testing.B) {
				path, text := filepath.Join(b.TempDir(), "policy."+format), manyCallers(n)
				change := func() {
					text += "\n"
					if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
						b.Fatal(err)
					}
				}
				change()
				file, err := policy.OpenFile(path, func(err error) { b.Error(err) })
				if err != nil {
					b.Fatal(err)
				}
				for r := withToken("Bearer token-0"); b.Loop(); {
					change()
					if _, err := file.Authorize(r); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

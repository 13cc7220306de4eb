package policy_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// token is the token of the caller billing.
var token = policy.NewToken()

// example is a typical policy.
var example = `{
  "ops":     {"certificate": "ops", "may": {"": "admin"}},
  "billing": {"token": "` + policy.SumOf(token).String() + `",
              "may": {"invoices": "write", "users.\"a.b\"": "read"}}
}`

func parse(t *testing.T, text string) *policy.Policy {
	t.Helper()
	parsed, err := policy.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// withToken returns a request with an Authorization header.
func withToken(header string) *http.Request {
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("Authorization", header)
	return r
}

// withCertificate returns a request with a verified client certificate.
func withCertificate(t *testing.T, name certs.Name, until time.Time) *http.Request {
	t.Helper()
	certificate := &x509.Certificate{NotAfter: until}
	certificate.URIs = append(certificate.URIs, name.URI())
	r := httptest.NewRequest("GET", "/", nil)
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate}, VerifiedChains: [][]*x509.Certificate{{certificate}}}
	return r
}

func TestCallerHasTheRightsOfItsEntryAndNoOthers(t *testing.T) {
	p := parse(t, example)
	billing, err := p.Authorize(withToken("Bearer " + token))
	if err != nil {
		t.Fatal(err)
	}
	ops, err := p.Authorize(withCertificate(t, certs.Client("ops"), time.Now().Add(time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		path    string
		billing web.Right // the highest permission granted
	}{
		{"", 0}, {"invoices", web.Write}, {"invoices.7.sum", web.Write}, {"invoices2", 0}, {"users", 0},
		{`users."a.b"`, web.Read}, {`users."a.b".age`, web.Read}, {"users.a.b", 0}, {"secret", 0},
	} {
		path, err := tree.ParsePath(test.path)
		if err != nil {
			t.Fatal(err)
		}
		for _, right := range []web.Right{web.Read, web.Write, web.Admin} {
			if got := billing(right, path); got != (right <= test.billing) {
				t.Errorf("billing may %v %q: %v", right, path, got)
			}
			if !ops(right, path) {
				t.Errorf("ops may not %v %q", right, path)
			}
		}
	}
}

func TestUnknownCallersAreRejected(t *testing.T) {
	p, later := parse(t, example), time.Now().Add(time.Hour)
	unverified := withCertificate(t, certs.Client("ops"), later)
	unverified.TLS.VerifiedChains = nil
	both := withCertificate(t, certs.Client("ops"), later)
	both.Header.Set("Authorization", "Bearer wrong")
	for name, r := range map[string]*http.Request{
		"nobody":                        httptest.NewRequest("GET", "/", nil),
		"a wrong token":                 withToken("Bearer " + token + "x"),
		"an empty token":                withToken("Bearer "),
		"the sum in place of a token":   withToken("Bearer " + policy.SumOf(token).String()),
		"a password":                    withToken("Basic " + token),
		"a client that is not in it":    withCertificate(t, certs.Client("other"), later),
		"a member with a client's name": withCertificate(t, certs.Member("ops"), later),
		"a mirror with a client's name": withCertificate(t, certs.Mirror("ops"), later),
		"a certificate that has ended":  withCertificate(t, certs.Client("ops"), time.Now().Add(-time.Second)),
		"one that was not checked":      unverified,
		"a wrong token beside one":      both,
	} {
		if _, err := p.Authorize(r); !errors.Is(err, web.ErrUnauthenticated) || strings.Contains(err.Error(), token) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestParseRejectsWithTheLine(t *testing.T) {
	sum := policy.SumOf("x").String()
	for _, test := range []struct{ text, want string }{
		{"", "the policy is empty"},
		{"a:\n  certificate: 007\n  may:\n    u: read\n    v: raed\n", `line 5: "a": "may": "v": unknown permission`},
		{"a:\n  token: " + token, `line 2: "a": "token": expected sha256:`},
		{token, "line 1: expected an object"},
		{"[]", "line 1: expected an object, got ["},
		{"{\n\"a\": 1}", `line 2: "a": expected an object, got 1`},
		{"{\n\"a\": {\n\"certificate\": \"x\"", `line 3, column 19: "a": unexpected EOF`},
		{"{\n\"a\": {\"certificate\": \"x\"}\n}\n1", "line 4, column 1: unexpected data after the policy object"},
		{"{\n\"a\": {\"may\": {\"\": \"read\"}}}", `line 2: "a": expected "token", "certificate" or both`},
		{"{\"a\": {\"certificate\": \"x\",\n\"may\": {\"u\": \"read\",\n\"v\": \"raed\"}}}", `line 3: "a": "may": "v": unknown permission "raed", expected read, write, declare, admin, history or metrics`},
		{"{\"a\": {\"certificate\": \"x\",\n\"may\": {\"u..v\": \"read\"}}}", `line 2: "a": "may": "u..v": path byte 2`},
		{"{\"a\": {\"certificate\": \"x\",\n\"mya\": {}}}", `line 2: "a": "mya": unknown field, expected "token", "certificate", "may", "rate" or "burst"`},
		{"{\"a\": {\"certificate\": \"x\",\n\"certificate\": \"y\"}}", `line 2: "a": "certificate" appears twice`},
		{"{\"a\": {\"certificate\": \"x\"},\n\"a\": {}}", `line 2: "a" appears twice`},
		{"{\"a\": {\"certificate\": \"x\"},\n\"b\": {\"certificate\": \"x\"}}", `line 2: "b": same token or certificate as caller "a"`},
		{"{\"a\": {\"token\": \"" + sum + "\"},\n\"b\": {\"token\": \"" + sum + "\"}}", `line 2: "b": same token or certificate as caller "a"`},
		{"{\"a\": {\n\"token\": \"" + token + "\"}}", `line 2: "a": "token": expected sha256: and 64 hex digits`},
		{"{\"a\": {\"token\": \"" + sum + "0\"}}", `expected sha256: and 64 hex digits`},
		{"{\"a\": {\"token\": \"" + sum[:20] + "\"}}", `expected sha256: and 64 hex digits`},
		{"{\"a\": {\"token\": 7}}", `"token": expected a non-empty string`},
		{"{\"a\": {\n\"certificate\" \"x\"}}", "line 2, column 15: "},
		{"\ufeff{\r\n\"a\": 1}", `line 2: "a": expected an object`},
		{"{\n\"j\xf6rg\": {}}", "line 2, column 3: byte 0xF6 is not UTF-8"},
	} {
		_, err := policy.Parse([]byte(test.text))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s\n got %v\nwant %s", test.text, err, test.want)
		} else if strings.Contains(err.Error(), token) {
			t.Errorf("the token is in the error: %v", err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(example))
	f.Add([]byte(`{"a":{"certificate":"x","may":{"":"read"}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if parsed, err := policy.Parse(text); (parsed == nil) == (err == nil) {
			t.Errorf("%v, %v", parsed, err)
		}
	})
}

// write writes the policy file and sets its modification time.
func write(t *testing.T, path, text string, at time.Time) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, at, at); err != nil {
		t.Fatal(err)
	}
}

func TestChangedPolicyHoldsAtOnce(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "policy.json"), time.Now()
	write(t, path, example, now)
	file, err := policy.OpenFile(path, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.Authorize(withToken("bearer " + token)); err != nil {
		t.Error(err)
	}
	write(t, path, "{}", now.Add(time.Minute))
	if _, err := file.Authorize(withToken("Bearer " + token)); !errors.Is(err, web.ErrUnauthenticated) {
		t.Errorf("a token that was taken out: %v", err)
	}
}

func TestBrokenPolicyLeavesTheFormerInForce(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "policy.json"), time.Now()
	if _, err := policy.OpenFile(path, nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without a file: %v", err)
	}
	write(t, path, example, now)
	var reports []error
	file, err := policy.OpenFile(path, func(err error) { reports = append(reports, err) })
	if err != nil {
		t.Fatal(err)
	}
	for i, text := range []string{"{\n\"a\"", "{\n\n\"b\": 1}"} {
		write(t, path, text, now.Add(time.Duration(i+1)*time.Minute))
		for range 3 {
			if _, err := file.Authorize(withToken("Bearer " + token)); err != nil {
				t.Error(err)
			}
		}
	}
	if len(reports) != 1 || !strings.Contains(reports[0].Error(), path+": line 2") {
		t.Errorf("reported: %v", reports)
	}
	write(t, path, "{}", now.Add(time.Hour))
	if _, err := file.Authorize(withToken("Bearer " + token)); err == nil || len(reports) != 1 {
		t.Errorf("the mended policy: %v, %v", err, reports)
	}
}

func TestClientsAreKnownByTheirCertificates(t *testing.T) {
	if _, err := policy.Certificates(withCertificate(t, certs.Client("any"), time.Now().Add(time.Hour))); err != nil {
		t.Error(err)
	}
	if _, err := policy.Certificates(httptest.NewRequest("GET", "/", nil)); !errors.Is(err, web.ErrUnauthenticated) {
		t.Errorf("without one: %v", err)
	}
}

// TestDNSRebindingIsRejected simulates DNS rebinding.
func TestDNSRebindingIsRejected(t *testing.T) {
	for host, allowed := range map[string]bool{
		"127.0.0.1:8001": true, "[::1]:8001": true, "127.0.0.1": true, "[::1]": true, "localhost:8001": true, "LOCALHOST": true,
		"evil.example:8001": false, "localhost.evil.example": false, "127.0.0.1.evil.example:80": false, "": false,
	} {
		r := httptest.NewRequest("GET", "/v1/state/", nil)
		r.Host, r.RemoteAddr = host, "127.0.0.1:50000"
		if _, err := policy.Local(r); (err == nil) != allowed {
			t.Errorf("%q: %v", host, err)
		}
	}
}

func TestLocalRefusesRemotePeers(t *testing.T) {
	for peer, allowed := range map[string]bool{
		"127.0.0.1:50000": true, "127.8.0.1:50000": true, "[::1]:50000": true, "[::ffff:127.0.0.1]:50000": true,
		"192.0.2.1:50000": false, "[fe80::1%eth0]:50000": false, "0.0.0.0:50000": false, "": false, "@": false,
		"127.0.0.1": false, // middleware has copied it from a header
	} {
		r := httptest.NewRequest("GET", "http://localhost/v1/state/", nil)
		r.RemoteAddr = peer
		_, err := policy.Local(r)
		if allowed && err != nil || !allowed && !errors.Is(err, web.ErrUnauthenticated) {
			t.Errorf("%q: %v", peer, err)
		}
	}
	socket := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.UnixAddr{Net: "unix", Name: "api.sock"})
	r := httptest.NewRequestWithContext(socket, "GET", "http://localhost/v1/state/", nil)
	r.RemoteAddr = "@"
	_, err := policy.Local(r)
	if err != nil {
		t.Errorf("through a Unix socket: %v", err)
	}
}

func TestLocalRefusesForwardedRequests(t *testing.T) {
	socket := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.UnixAddr{Net: "unix", Name: "api.sock"})
	for _, ctx := range []context.Context{t.Context(), socket} {
		for _, name := range []string{"Forwarded", "X-Forwarded-For", "X-Real-IP"} {
			for _, value := range []string{"192.0.2.1", "127.0.0.1", ""} {
				r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost/v1/backup", nil)
				r.RemoteAddr = "127.0.0.1:50000"
				r.Header.Set(name, value)
				_, err := policy.Local(r)
				if !errors.Is(err, web.ErrUnauthenticated) || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "policy.Everyone") {
					t.Errorf("%s: %s: %v", name, value, err)
				}
			}
		}
	}
}

func TestHistoryIsGrantedOnItsOwnOrByAdmin(t *testing.T) {
	for granted, want := range map[string][]web.Right{
		`"read"`:               {web.Read},
		`"declare"`:            {web.Read, web.Write, web.Declare},
		`"history"`:            {web.History},
		`["read", "history"]`:  {web.Read, web.History},
		`["history", "write"]`: {web.Read, web.Write, web.History},
		`"admin"`:              {web.Read, web.Write, web.Declare, web.Admin, web.History},
		`[]`:                   nil,
	} {
		for _, format := range []string{`{"a": {"token": "%v", "may": {"x": %s}}}`, "a:\n  token: %v\n  may:\n    x: %s\n"} {
			rights, err := parse(t, fmt.Sprintf(format, policy.SumOf(token), granted)).Authorize(withToken("Bearer " + token))
			if err != nil {
				t.Fatal(err)
			}
			for _, right := range []web.Right{web.Read, web.Write, web.Declare, web.Admin, web.Metrics, web.History} {
				if rights(right, tree.Path{"x", "y"}) != slices.Contains(want, right) || rights(right, nil) {
					t.Errorf("%s: wrong result for %v", granted, right)
				}
			}
		}
	}
}

// FuzzAuthorize checks that no header without the token grants any permission.
func FuzzAuthorize(f *testing.F) {
	for _, header := range []string{"", "Bearer", "bearer  x ", "Basic b3BzOg==", "Bearer " + policy.SumOf(token).String(), "Bearer " + token[1:]} {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if _, err := parse(t, example).Authorize(withToken(header)); err == nil && !strings.Contains(header, token) {
			t.Errorf("%q is let in", header)
		}
	})
}

func TestMetricsPermissionGrantsNothingElse(t *testing.T) {
	entry := `{"prometheus": {"token": "` + policy.SumOf(token).String() + `", "may": {"PATH": "metrics"}}}`
	rights, err := parse(t, strings.Replace(entry, "PATH", "", 1)).Authorize(withToken("Bearer " + token))
	if err != nil {
		t.Fatal(err)
	}
	for _, right := range []web.Right{web.Read, web.Write, web.Admin, web.Metrics} {
		if got := rights(right, nil); got != (right == web.Metrics) {
			t.Errorf("%v on the root is granted: %v", right, got)
		}
	}
	if _, err := policy.Parse([]byte(entry)); err == nil || !strings.Contains(err.Error(), "only on the root") {
		t.Errorf("metrics on a subtree: %v", err)
	}
}

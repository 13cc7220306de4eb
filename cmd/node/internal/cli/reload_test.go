package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/transport/certs"
)

func TestClientFollowsRenewalAndRotation(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	newCA := func() (*certs.Authority, []byte) {
		ca, err := certs.NewAuthority()
		check(err)
		pair, err := ca.Pair()
		check(err)
		return ca, pair.Certificate
	}
	var served atomic.Pointer[certs.Credentials]
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, certificate := range r.TLS.PeerCertificates {
			io.WriteString(w, certs.Names(certificate)[0].ID)
		}
	}))
	server.TLS = certs.ServerConfig(func() certs.Credentials { return *served.Load() })
	server.StartTLS()
	defer server.Close()
	serve := func(ca *certs.Authority, trusted []byte) {
		pair, err := ca.Issue(certs.Request{Name: certs.Member("a"), Hosts: []string{"127.0.0.1", "::1"}})
		check(err)
		credentials, err := certs.ParseCredentials(pair, trusted)
		check(err)
		served.Store(&credentials)
		server.CloseClientConnections()
	}
	dir, modified := t.TempDir(), time.Now()
	write := func(name string, content []byte) {
		check(os.WriteFile(filepath.Join(dir, name), content, 0o600))
		modified = modified.Add(time.Minute) // the file system's clock is coarse
		check(os.Chtimes(filepath.Join(dir, name), modified, modified))
	}
	old, oldPEM := newCA()
	next, nextPEM := newCA()
	write(certs.AuthorityFile, oldPEM)
	var flags ClientFlags
	cmd := new(cobra.Command)
	cmd.SetErr(io.Discard)
	flags.Register(cmd)
	check(cmd.ParseFlags([]string{"--addr", server.Listener.Addr().String(), "--certs", dir}))
	nodes, err := flags.Client(cmd)
	check(err)
	defer nodes.Close()
	expect := func(name string) {
		t.Helper()
		if got, err := nodes.Do(t.Context(), http.MethodGet, "/", nil); err != nil || string(got) != name {
			t.Fatalf("the server sees the client %q, want %q; error %v", got, name, err)
		}
	}
	renew := func(ca *certs.Authority, from, to string) {
		t.Helper()
		pair, err := ca.Issue(certs.Request{Name: certs.Client(to)})
		check(err)
		check(os.RemoveAll(filepath.Join(dir, certs.CertificateFile)))
		expect(from)
		write(certs.CertificateFile, pair.Certificate)
		expect(from)
		write(certs.KeyFile, pair.Key)
		expect(to) // although a connection with the previous certificate is open
	}

	serve(old, oldPEM)
	expect("")
	write(certs.AuthorityFile, slices.Concat(oldPEM, nextPEM))
	serve(next, slices.Concat(oldPEM, nextPEM))
	expect("")
	renew(old, "", "first")
	renew(old, "first", "renewed")
	renew(next, "renewed", "rotated")
	write(certs.AuthorityFile, nextPEM)
	serve(next, nextPEM)
	expect("rotated")
}

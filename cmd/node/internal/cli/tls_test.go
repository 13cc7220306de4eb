package cli

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/client"
)

func TestRejectedClientCertificateIsNotBlamedOnAStoppedNode(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	// With TLS 1.2 the alert arrives during the handshake, so a connection reset cannot overtake it.
	server.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, MaxVersion: tls.VersionTLS12}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	_, rejected := tls.Dial("tcp", server.Listener.Addr().String(), server.Client().Transport.(*http.Transport).TLSClientConfig)
	stopped := &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	for _, c := range []struct {
		cause error
		hint  string
	}{{rejected, "--certs"}, {errors.Join(stopped, rejected), "--certs"}, {stopped, "is a node running"}} {
		if got := OutcomeOf(errors.Join(client.ErrNotSent, c.cause)); got.Code != ExitUnavailable || !strings.Contains(got.hint, c.hint) {
			t.Errorf("%v: got %+v, want a hint with %q", c.cause, got, c.hint)
		}
	}
}

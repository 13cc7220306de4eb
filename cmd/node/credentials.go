package main

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"example.com/gstate/transport/certs"
)

// credentials authenticate the client to the nodes. The zero value is anonymous plain HTTP.
type credentials struct {
	// tls holds the cluster's CA and the client certificate, if any. It is nil without --certs.
	tls *tls.Config
	// token, if not empty, is sent with each request.
	token string
}

// scheme returns the default URL scheme for node addresses.
func (c credentials) scheme() string {
	if c.tls != nil {
		return "https"
	}
	return "http"
}

// tokenVariable names the environment variable that holds the token. There is no flag for it,
// because other local users can read a process's arguments.
const tokenVariable = environmentPrefix + "TOKEN"

// credentials loads the credentials named by the flags and the environment. Its error is a usage
// error and never contains the token.
func (c *clientFlags) credentials(cmd *cobra.Command) (own credentials, err error) {
	own.token = os.Getenv(tokenVariable)
	if c.tokenFile != "" {
		if own.token, err = readToken(c.tokenFile); err != nil {
			return own, usagef(cmd, "--token-file: %w", err)
		}
	}
	if c.certs != "" {
		if own.tls, err = clientTLS(c.certs); err != nil {
			return own, usagef(cmd, "--certs: %w", err)
		}
	}
	return own, nil
}

// clientTLS loads a client's certificate directory. For a client that uses a token, the directory
// may contain only the CA certificate.
func clientTLS(path string) (*tls.Config, error) {
	// Reloading is unnecessary: certificates are valid for months, and commands exit sooner.
	folder, err := certs.OpenFolder(path, func(error) {})
	if err == nil {
		return folder.Credentials().ClientConfig(), nil
	}
	if _, missing := os.Stat(filepath.Join(path, certs.CertificateFile)); !errors.Is(missing, fs.ErrNotExist) {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if text, unread := os.ReadFile(filepath.Join(path, certs.AuthorityFile)); unread != nil || !authorities.AppendCertsFromPEM(text) {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities}, nil
}

// bearer is a transport that adds a bearer token to each request.
type bearer struct {
	*http.Transport
	token string
}

// RoundTrip implements http.RoundTripper, which must not modify the request.
func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+b.token)
	return b.Transport.RoundTrip(r)
}

package certs

import "crypto/tls"

// ServerConfig returns a TLS configuration for an http.Server that calls
// credentials for every connection. It requires TLS 1.2 or later and disables
// session resumption. A client certificate is optional, but must be signed by a
// trusted CA if presented. A handler that requires one must check http.Request.TLS.
func ServerConfig(credentials func() Credentials) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			own := credentials()
			return &tls.Config{
				MinVersion:   tls.VersionTLS12,
				NextProtos:   []string{"h2", "http/1.1"},
				Certificates: []tls.Certificate{own.Certificate},
				ClientAuth:   tls.VerifyClientCertIfGiven,
				ClientCAs:    own.Authorities,
				// A resumed session could carry a certificate that is no longer trusted.
				SessionTicketsDisabled: true,
			}, nil
		},
	}
}

// ClientConfig returns a TLS configuration for an HTTP client that presents
// c.Certificate and trusts c.Authorities. It requires TLS 1.2 or later.
func (c Credentials) ClientConfig() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{c.Certificate},
		RootCAs:      c.Authorities,
	}
}

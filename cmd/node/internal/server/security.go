package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
)

// certExpiryWarning is the remaining certificate validity below which a node warns at startup.
const certExpiryWarning = 30 * 24 * time.Hour

// securityFlags holds a node's TLS and authorization flags. By default, only local clients have
// access.
type securityFlags struct {
	// certs is the node's certificate directory. If empty, TLS is off.
	certs  string
	policy string
	// plaintext allows unencrypted non-loopback traffic, and anonymous disables authentication.
	plaintext, anonymous bool
}

func (p *securityFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&p.certs, "certs", "", "`directory` with this node's certificate, created by the certs command; enables TLS on all ports")
	flags.StringVar(&p.policy, "policy", "", "policy `file` with the permissions of HTTP clients (default: any client certificate has full access)")
	flags.BoolVar(&p.plaintext, "insecure-plaintext", false, "without --certs, allow unencrypted connections on non-loopback addresses")
	flags.BoolVar(&p.anonymous, "insecure-anonymous", false, "give every client that can reach the HTTP port full access")
}

func (p *securityFlags) check() error {
	switch {
	case p.certs != "" && p.plaintext:
		return errors.New("--insecure-plaintext conflicts with --certs: remove one of them")
	case p.policy != "" && p.anonymous:
		return errors.New("--insecure-anonymous conflicts with --policy: remove one of them")
	}
	return nil
}

// securityConfig is the TLS and authorization configuration of a running node.
type securityConfig struct {
	// network carries peer traffic. If nil, package cluster uses its default.
	network transport.Network
	// https is nil for plain HTTP.
	https *tls.Config
	// authorize is nil if every client has full access.
	authorize func(*http.Request) (web.Rights, error)
}

// load loads the certificate and policy files, which are reloaded whenever they change. The
// certificate must have been issued for role.
func (p *securityFlags) load(logger hclog.Logger, role certs.Role) (s securityConfig, err error) {
	if p.plaintext {
		s.network = transport.Plaintext
	}
	if p.certs != "" {
		dir, err := certs.OpenFolder(p.certs, warn(logger, "failed to reload the certificate"))
		if err == nil {
			names := certs.Names(dir.Credentials().Certificate.Leaf)
			if !slices.ContainsFunc(names, func(name certs.Name) bool { return name.Role == role }) {
				err = fmt.Errorf("the certificate was issued for %q, not for a %s", names, role)
			}
		}
		if err != nil {
			return s, &cli.HintedError{Err: err, Hint: fmt.Sprintf("set --certs to a %s directory created by 'node certs'", role)}
		}
		if end := dir.Credentials().Certificate.Leaf.NotAfter; time.Until(end) < certExpiryWarning {
			logger.Warn("certificate must be renewed: peers reject an expired certificate", "end", end)
		}
		s.network, s.https = transport.TLS{Credentials: dir.Credentials}, certs.ServerConfig(dir.Credentials)
	}
	s.authorize, err = p.authorization(logger)
	return s, err
}

func (c *runConfig) role() certs.Role {
	if c.node.Mirror {
		return certs.RoleMirror
	}
	return certs.RoleMember
}

// authorization returns the function that determines a client's permissions. The default,
// policy.Local, relies on the listener being restricted to loopback.
func (p *securityFlags) authorization(logger hclog.Logger) (func(*http.Request) (web.Rights, error), error) {
	switch {
	case p.anonymous:
		return nil, nil
	case p.policy != "":
		file, err := policy.OpenFile(p.policy, warn(logger, "failed to reload the policy"))
		if err != nil {
			return nil, &cli.HintedError{Err: err, Hint: "see 'node token --help' for the format of the --policy file"}
		}
		return file.Authorize, nil
	case p.certs != "":
		return policy.Certificates, nil
	}
	return policy.Local, nil
}

func warn(logger hclog.Logger, text string) func(error) {
	return func(err error) { logger.Warn(text, "error", err) }
}

// Errors for an HTTP address that would be exposed without protection.
var (
	errPlainHTTP     = errors.New("HTTP without TLS is allowed only on loopback addresses")
	errAnonymousHTTP = errors.New("HTTP without --certs or --policy is allowed only on loopback addresses")
)

// checkListener rejects a non-loopback listener that lacks TLS or authentication, unless the --insecure
// flags allow it.
func (p *securityFlags) checkListener(listener net.Listener) error {
	at, ok := listener.Addr().(*net.TCPAddr)
	switch {
	case ok && at.IP.IsLoopback():
		return nil
	case p.certs == "" && !p.plaintext:
		return fmt.Errorf("%s is reachable from other machines, unlike 127.0.0.1:%d: %w", at, at.Port, errPlainHTTP)
	case p.certs == "" && p.policy == "" && !p.anonymous:
		return errAnonymousHTTP
	}
	return nil
}

// couchAuthorizer adapts authorize for CouchDB clients, which get the same permissions as on the main
// HTTP port. They pass the token as the password of any user, as in http://x:TOKEN@host:5984.
func couchAuthorizer(authorize func(*http.Request) (web.Rights, error)) func(*http.Request) (web.Rights, error) {
	if authorize == nil {
		return nil
	}
	return func(r *http.Request) (web.Rights, error) {
		if _, token, ok := r.BasicAuth(); ok {
			r = r.Clone(r.Context())
			r.Header.Set("Authorization", "Bearer "+token)
		}
		return authorize(r)
	}
}

package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/serve/nodeflags"
)

// securityFlags holds a node's authorization flags. By default, only local clients have
// access.
type securityFlags struct {
	policy string
	// anonymous disables authentication.
	anonymous bool
}

func (p *securityFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&p.policy, "policy", "", "policy `file` with the permissions of HTTP clients (default: any client certificate has full access)")
	flags.BoolVar(&p.anonymous, "insecure-anonymous", false, "give every client that can reach the HTTP port full access")
}

func (p *securityFlags) check() error {
	if p.policy != "" && p.anonymous {
		return errors.New("--insecure-anonymous conflicts with --policy: remove one of them")
	}
	return nil
}

// securityConfig is the TLS and authorization configuration of a running node.
type securityConfig struct {
	// https is nil for plain HTTP.
	https     *tls.Config
	authorize func(*http.Request) (web.Rights, error)
	// origins are those whose pages may read the responses.
	origins []string
}

// loadSecurity loads the certificate and policy files, which are reloaded whenever they change. It also
// gives the node its logger and network.
func (c *runConfig) loadSecurity(logger hclog.Logger) (s securityConfig, err error) {
	if err := c.Connect(logger); err != nil {
		return s, &cli.HintedError{Err: err, Hint: fmt.Sprintf("set --certs to a %s directory created by 'node certs'", c.Role())}
	}
	s.https = nodeflags.HTTPS(c.Config)
	s.authorize, err = c.authorization(logger)
	return s, err
}

// authorization returns the function that determines a client's permissions.
func (c *runConfig) authorization(logger hclog.Logger) (func(*http.Request) (web.Rights, error), error) {
	switch {
	case c.security.anonymous:
		return policy.Everyone, nil
	case c.security.policy != "":
		file, err := policy.OpenFile(c.security.policy, func(err error) { logger.Warn("failed to reload the policy", "error", err) })
		if err != nil {
			return nil, &cli.HintedError{Err: err, Hint: "see 'node token --help' for the format of the --policy file"}
		}
		return file.Authorize, nil
	case c.Certs != "":
		return policy.Certificates, nil
	}
	return policy.Local, nil
}

// Errors for an HTTP address that would be exposed without protection.
var (
	errPlainHTTP     = errors.New("HTTP without TLS is allowed only on loopback addresses")
	errAnonymousHTTP = errors.New("HTTP without --certs or --policy is allowed only on loopback addresses")
)

// checkListener rejects a non-loopback listener that lacks TLS or authentication, unless the --insecure
// flags allow it.
func (c *runConfig) checkListener(listener net.Listener) error {
	at, ok := listener.Addr().(*net.TCPAddr)
	switch {
	case ok && at.IP.IsLoopback():
		return nil
	case c.Certs == "" && !c.Plaintext:
		return fmt.Errorf("%s is reachable from other machines, unlike 127.0.0.1:%d: %w", at, at.Port, errPlainHTTP)
	case c.Certs == "" && c.security == (securityFlags{}):
		return errAnonymousHTTP
	}
	return nil
}

package main

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
)

// renewal is how long before the end of a certificate a member that starts says so.
const renewal = 30 * 24 * time.Hour

// protection is how a member is guarded against others on its network. Without any
// setting it is open to callers on this machine, and closed to all others.
type protection struct {
	// certs is the folder with the member's certificate; empty means plain text.
	certs string
	// policy is the file that says who may do what; empty means none.
	policy string
	// plaintext allows plain text beyond this machine, and anonymous that nobody
	// is asked who calls.
	plaintext, anonymous bool
}

// register adds the settings to flags.
func (p *protection) register(flags *pflag.FlagSet) {
	flags.StringVar(&p.certs, "certs", "", "`directory` with this node's certificate, created by the certs command; enables TLS on all ports")
	flags.StringVar(&p.policy, "policy", "", "policy `file` with the permissions of HTTP clients (default: any client certificate has full access)")
	flags.BoolVar(&p.plaintext, "insecure-plaintext", false, "without --certs, allow unencrypted connections on non-loopback addresses")
	flags.BoolVar(&p.anonymous, "insecure-anonymous", false, "give every client that can reach the HTTP port full access")
}

// check reports settings that contradict each other.
func (p *protection) check() error {
	switch {
	case p.certs != "" && p.plaintext:
		return errors.New("--insecure-plaintext conflicts with --certs: remove one of them")
	case p.policy != "" && p.anonymous:
		return errors.New("--insecure-anonymous conflicts with --policy: remove one of them")
	}
	return nil
}

// shield is what the settings come to for a running member.
type shield struct {
	// network is that of the members; nil is the library's own choice.
	network transport.Network
	// https is nil for HTTP in plain text.
	https *tls.Config
	// authorize is nil where everybody may do everything.
	authorize func(*http.Request) (web.Rights, error)
}

// shield opens the files, which are read again whenever they change.
func (p *protection) shield(logger hclog.Logger) (s shield, err error) {
	if p.plaintext {
		s.network = transport.Plaintext
	}
	if p.certs != "" {
		folder, err := certs.OpenFolder(p.certs, warn(logger, "failed to reload the certificate"))
		if err != nil {
			return s, &hintedError{err: err, hint: "set --certs to a member directory created by 'node certs'"}
		}
		if end := folder.Credentials().Certificate.Leaf.NotAfter; time.Until(end) < renewal {
			logger.Warn("certificate must be renewed: peers reject an expired certificate", "end", end)
		}
		s.network, s.https = transport.TLS{Credentials: folder.Credentials}, certs.ServerConfig(folder.Credentials)
	}
	s.authorize, err = p.authorization(logger)
	return s, err
}

// authorization returns who decides what a caller may do. Whoever can call over
// loopback alone is on this machine.
func (p *protection) authorization(logger hclog.Logger) (func(*http.Request) (web.Rights, error), error) {
	switch {
	case p.anonymous:
		return nil, nil
	case p.policy != "":
		file, err := policy.OpenFile(p.policy, warn(logger, "failed to reload the policy"))
		if err != nil {
			return nil, &hintedError{err: err, hint: "see 'node token --help' for the format of the --policy file"}
		}
		return file.Authorize, nil
	case p.certs != "":
		return policy.Certificates, nil
	}
	return policy.Local, nil
}

// warn returns what reports errors to the log.
func warn(logger hclog.Logger, text string) func(error) {
	return func(err error) { logger.Warn(text, "error", err) }
}

// Why a member does not serve HTTP at an address.
var (
	errPlainHTTP     = errors.New("HTTP without TLS is allowed only on loopback addresses")
	errAnonymousHTTP = errors.New("HTTP without --certs or --policy is allowed only on loopback addresses")
)

// guard refuses a listener that others than this machine's would reach unprotected.
func (p *protection) guard(listener net.Listener) error {
	at, ok := listener.Addr().(*net.TCPAddr)
	switch {
	case ok && at.IP.IsLoopback():
		return nil
	case p.certs == "" && !p.plaintext:
		return errPlainHTTP
	case p.certs == "" && p.policy == "" && !p.anonymous:
		return errAnonymousHTTP
	}
	return nil
}

package policy

import (
	"fmt"
	"net/http"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/transport/certs"
)

// unidentified returns the error for a request that lacks the required credentials. If the client has
// presented a trusted certificate, the error also says why that certificate identifies no caller.
func unidentified(r *http.Request, required string) error {
	err := fmt.Errorf("%w: %s is required", web.ErrUnauthenticated, required)
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return err
	}
	leaf, names := r.TLS.PeerCertificates[0], Clients(r)
	switch {
	case len(names) > 0:
		return fmt.Errorf("%w: the policy does not list the certificate of %v", err, certs.Client(names[0]))
	case time.Now().After(leaf.NotAfter):
		return fmt.Errorf("%w: the certificate %q expired at %s", err, leaf.Subject, leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	return fmt.Errorf("%w: the certificate %q names no client: it needs the URI %v as a subject alternative name, because the common name is not used",
		err, leaf.Subject, certs.Client("NAME"))
}

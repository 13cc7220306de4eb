// Package certs creates and loads the TLS certificates with which gstate nodes and
// clients authenticate each other. It depends only on the standard library.
//
// Issue a certificate for node "a" and use it:
//
//	store, err := certs.OpenStore("certs") // creates a CA on first use
//	path, err := store.Issue(certs.Request{Name: certs.Member("a")})
//	dir, err := certs.OpenFolder(path, func(err error) { log.Print(err) })
//	cfg.Network = transport.TLS{Credentials: dir.Credentials}
//
// # Identities
//
// A certificate identifies its holder by a URI subject alternative name:
// gstate://member/a for node "a", or gstate://client/ops for an HTTP client. The
// common name and DNS names are not used as identities. A node keeps its ID when it
// moves, IDs are arbitrary case-sensitive text, and a public CA will often certify
// a DNS name. Host names in a certificate serve only HTTPS.
//
// # Use one CA per cluster
//
// Any member certificate from a trusted CA can connect to the cluster port. If your
// organization has a root CA, have it sign an intermediate CA for the cluster and
// put only that one in ca.crt. [Credentials.CheckIssuer] detects broader trust, and a
// node logs its error as a warning at startup.
//
// cert-manager writes the top of the issuer's chain into a secret's ca.crt. Mount that
// file only if the cluster has its own self-signed CA. If the cluster's CA is an
// intermediate, the file can hold the organization's root: mount only tls.crt and
// tls.key from the secret, and supply the intermediate as ca.crt. Set
// "uris: [gstate://member/a]" in each Certificate, and pass the mounted directory to
// [OpenFolder]. docs/security.md has both setups.
//
// # Rotation
//
// Certificates are valid for one year by default. To renew one, replace the files
// in its directory; new connections use them without a restart. To replace the CA,
// add the new CA to every ca.crt, replace the certificates, and then remove the old
// CA. Revocation lists are not supported, so revoking a certificate means replacing
// the CA.
//
// An established connection stays open when its certificate expires or is no longer
// trusted. Restart the peer or call Transport.Disconnect to close it.
package certs

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"example.com/gstate/internal/pemtext"
	"example.com/gstate/internal/reread"
)

// File names in a certificate directory. They match the keys of the TLS secrets
// that Kubernetes and cert-manager create.
const (
	// CertificateFile holds the holder's certificate in PEM.
	CertificateFile = "tls.crt"
	// KeyFile holds the holder's private key in PEM.
	KeyFile = "tls.key"
	// AuthorityFile holds one or more trusted CA certificates in PEM.
	AuthorityFile = "ca.crt"
)

// files lists the files of a certificate directory, in the order in which they are loaded.
var files = [...]string{CertificateFile, KeyFile, AuthorityFile}

// Credentials are the identity and the trusted CAs of one end of a connection.
type Credentials struct {
	// Certificate is the certificate to present, with its private key.
	Certificate tls.Certificate
	// Authorities are the CAs against which peers are verified.
	Authorities *x509.CertPool
}

// ParseCredentials parses a certificate with its key and one or more PEM-encoded CA
// certificates. It fails if the pair is invalid or caCerts contains no
// certificate.
func ParseCredentials(own Pair, caCerts []byte) (Credentials, error) {
	certificate, err := own.parse()
	if err != nil {
		return Credentials{}, err
	}
	return withAuthorities(certificate, caCerts)
}

// parse returns the certificate chain with its key.
func (p Pair) parse() (tls.Certificate, error) {
	return tls.X509KeyPair(pemtext.Clean(p.Certificate), pemtext.Clean(p.Key))
}

// withAuthorities returns credentials that present certificate and trust the PEM-encoded caCerts.
func withAuthorities(certificate tls.Certificate, caCerts []byte) (Credentials, error) {
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pemtext.Clean(caCerts)) {
		return Credentials{}, errors.New("no PEM-encoded CA certificate found")
	}
	return Credentials{certificate, pool}, nil
}

// Folder is a certificate directory that holds tls.crt, tls.key and ca.crt. It
// reloads the files when their content changes, however they are replaced. They may be
// UTF-8 or UTF-16, with any line endings and indentation. It is safe for concurrent use.
type Folder struct {
	path   string
	report func(error)
	// client reports that the directory may hold only ca.crt.
	client bool

	mu struct {
		sync.Mutex
		credentials Credentials
		sources     [len(files)]reread.File
		// contents holds the files from which the credentials were loaded.
		contents [len(files)]string
		// failed is set once a reload failure has been reported, until a reload succeeds.
		failed bool
	}
}

// OpenFolder loads the credentials in the directory at path. It fails if a file is
// missing or invalid.
//
// If a later reload fails, the previous credentials stay in use and report is
// called, once until a reload succeeds again. The report function must not be nil
// and must not call the Folder's methods.
func OpenFolder(path string, report func(error)) (*Folder, error) {
	return open(&Folder{path: path, report: report})
}

// OpenClientFolder is like [OpenFolder], but also accepts a directory with only ca.crt, for a client
// that authenticates with a token. The credentials then have no certificate until one is added.
func OpenClientFolder(path string, report func(error)) (*Folder, error) {
	return open(&Folder{path: path, report: report, client: true})
}

func open(f *Folder) (*Folder, error) {
	for i, name := range files {
		f.mu.sources[i].Path = filepath.Join(f.path, name)
	}
	if err := f.reload(); err != nil {
		return nil, err
	}
	return f, nil
}

// Credentials returns the current credentials, first reloading the files if they
// have changed. If they cannot be loaded, it returns the last good credentials.
// Call it for every connection: without changes it costs three stat calls, and reads
// the files once a second.
func (f *Folder) Credentials() Credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.reload()
	if err != nil && !f.mu.failed {
		f.report(fmt.Errorf("cannot reload the certificate, still using the previous one: %w", err))
	}
	f.mu.failed = err != nil
	return f.mu.credentials
}

// reload parses the files if they have changed. If they do not match, as in the middle of a
// rotation, the next call retries.
func (f *Folder) reload() (err error) {
	var contents [len(files)]string
	onlyCA := f.hasOnlyCA()
	for i, name := range files {
		if onlyCA && name != AuthorityFile {
			continue
		}
		if contents[i], err = f.mu.sources[i].Content(); err != nil {
			return err
		}
	}
	if loaded := f.mu.credentials.Authorities != nil; loaded && contents == f.mu.contents {
		return nil
	}
	credentials, err := withAuthorities(tls.Certificate{}, []byte(contents[2]))
	if err == nil && !onlyCA {
		credentials.Certificate, err = Pair{Certificate: []byte(contents[0]), Key: []byte(contents[1])}.parse()
	}
	if err != nil {
		return fmt.Errorf("certificate directory %s: %w", f.path, err)
	}
	f.mu.credentials, f.mu.contents = credentials, contents
	return nil
}

// hasOnlyCA reports whether the directory is that of a client without a certificate. A client that
// has had a certificate keeps it, because a renewal removes the file for a moment.
func (f *Folder) hasOnlyCA() bool {
	if !f.client || len(f.mu.credentials.Certificate.Certificate) > 0 {
		return false
	}
	_, err := os.Stat(filepath.Join(f.path, CertificateFile))
	return errors.Is(err, fs.ErrNotExist)
}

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
// c.Certificate and trusts c.Authorities. It requires TLS 1.2 or later. The
// configuration does not follow a renewal, so give a long-running gstate client
// [Folder.Credentials] as its Config.Credentials instead.
func (c Credentials) ClientConfig() *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.Authorities}
	if len(c.Certificate.Certificate) > 0 {
		config.Certificates = []tls.Certificate{c.Certificate}
	}
	return config
}

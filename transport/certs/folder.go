package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"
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
	certificate, err := tls.X509KeyPair(own.Certificate, own.Key)
	if err != nil {
		return Credentials{}, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(caCerts) {
		return Credentials{}, errors.New("no PEM-encoded CA certificate found")
	}
	return Credentials{certificate, pool}, nil
}

// Folder is a certificate directory that holds tls.crt, tls.key and ca.crt. It
// reloads the files when their size or modification time changes. It is safe for
// concurrent use.
type Folder struct {
	path   string
	report func(error)

	mu struct {
		sync.Mutex
		credentials Credentials
		// states describes the files from which the credentials were loaded.
		states [len(files)]fileState
		// failed is set once a reload failure has been reported, until a reload succeeds.
		failed bool
	}
}

// fileState holds the file attributes that are compared to detect a change.
type fileState struct {
	size     int64
	modified time.Time
}

// OpenFolder loads the credentials in the directory at path. It fails if a file is
// missing or invalid.
//
// If a later reload fails, the previous credentials stay in use and report is
// called, once until a reload succeeds again. The report function must not be nil
// and must not call the Folder's methods.
func OpenFolder(path string, report func(error)) (*Folder, error) {
	f := &Folder{path: path, report: report}
	if err := f.reload(); err != nil {
		return nil, err
	}
	return f, nil
}

// Credentials returns the current credentials, first reloading the files if they
// have changed. If they cannot be loaded, it returns the last good credentials.
// Call it for every connection: without changes it costs three stat calls.
func (f *Folder) Credentials() Credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.reload(); err != nil && !f.mu.failed {
		f.mu.failed = true
		f.report(fmt.Errorf("cannot reload the certificate, still using the previous one: %w", err))
	}
	return f.mu.credentials
}

// reload reloads the files if they have changed. It stats them before reading, so the next call
// detects a concurrent write. If the files do not match, as in the middle of a rotation, the next
// call retries.
func (f *Folder) reload() error {
	var states [len(files)]fileState
	for i, name := range files {
		info, err := os.Stat(filepath.Join(f.path, name))
		if err != nil {
			return err
		}
		states[i] = fileState{info.Size(), info.ModTime()}
	}
	if states == f.mu.states {
		return nil
	}
	var contents [len(files)][]byte
	for i, name := range files {
		var err error
		if contents[i], err = os.ReadFile(filepath.Join(f.path, name)); err != nil {
			return err
		}
	}
	credentials, err := ParseCredentials(Pair{contents[0], contents[1]}, contents[2])
	if err != nil {
		return fmt.Errorf("certificate directory %s: %w", f.path, err)
	}
	f.mu.credentials, f.mu.states, f.mu.failed = credentials, states, false
	return nil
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
// c.Certificate and trusts c.Authorities. It requires TLS 1.2 or later.
func (c Credentials) ClientConfig() *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{c.Certificate},
		RootCAs:      c.Authorities,
	}
}

// caDir is the subdirectory of a Store that holds the CA.
const caDir = "authority"

// caKeyFile holds the CA's private key, which is not needed to run a node.
const caKeyFile = "ca.key"

// Store is a directory that holds a CA and one subdirectory for each issued
// certificate, in the layout that [OpenFolder] reads. Subdirectories are created
// atomically, are readable only by their owner, and are never overwritten.
type Store struct {
	path string
	ca   *Authority
	// trusted is the CA certificate in PEM.
	trusted []byte
}

// OpenStore opens the store at path, creating the directory and a new CA if
// necessary. If the store has certificates but no CA, the error wraps
// [fs.ErrNotExist], because their holders would not trust a new CA.
func OpenStore(path string) (*Store, error) {
	at := filepath.Join(path, caDir)
	_, err := os.Stat(at)
	if errors.Is(err, fs.ErrNotExist) {
		if hasCertificates(path) {
			return nil, fmt.Errorf("%s: %w: restore the CA that signed the existing certificates, or use another directory to create a new CA", at, fs.ErrNotExist)
		}
		err = createCA(at)
	}
	if err != nil {
		return nil, err
	}
	var pair Pair
	if pair.Certificate, err = os.ReadFile(filepath.Join(at, AuthorityFile)); err != nil {
		return nil, err
	}
	if pair.Key, err = os.ReadFile(filepath.Join(at, caKeyFile)); err != nil {
		return nil, err
	}
	ca, err := ParseAuthority(pair)
	if err != nil {
		return nil, fmt.Errorf("certificate directory %s: %w", at, err)
	}
	return &Store{path, ca, pair.Certificate}, nil
}

// hasCertificates reports whether the directory contains certificates written by Store.Issue.
func hasCertificates(path string) bool {
	found, _ := fs.Glob(os.DirFS(path), "*-*/"+CertificateFile) // the pattern is well-formed
	return len(found) > 0
}

func createCA(at string) error {
	ca, err := NewAuthority()
	if err != nil {
		return err
	}
	pair, err := ca.Pair()
	if err != nil {
		return err
	}
	return createDir(at, map[string][]byte{AuthorityFile: pair.Certificate, caKeyFile: pair.Key})
}

// Ends returns the expiry time of the CA. No certificate that it issues is valid
// beyond that time.
func (s *Store) Ends() time.Time { return s.ca.certificate.NotAfter }

// Issue issues a certificate, writes it to a new subdirectory such as member-a or
// client-backup, and returns that directory's path. If the directory exists, it is
// left unchanged and the error wraps [fs.ErrExist].
func (s *Store) Issue(r Request) (dir string, err error) {
	dir = filepath.Join(s.path, string(r.Name.Role)+"-"+url.PathEscape(r.Name.ID))
	if _, err := os.Lstat(dir); err == nil {
		return dir, fmt.Errorf("%s: %w", dir, fs.ErrExist)
	}
	own, err := s.ca.Issue(r)
	if err != nil {
		return dir, err
	}
	return dir, createDir(dir, map[string][]byte{
		CertificateFile: own.Certificate, KeyFile: own.Key, AuthorityFile: s.trusted,
	})
}

// createDir atomically creates a directory with the given files, accessible only to their owner.
// It writes a temporary directory and renames it.
func createDir(at string, contents map[string][]byte) error {
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(at), ".unfinished-*") // with mode 0700
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp) // no-op after the rename
	for name, content := range contents {
		if err := writeSynced(filepath.Join(tmp, name), content); err != nil {
			return err
		}
	}
	if err := syncDirectory(tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, at); err != nil {
		return err
	}
	return syncDirectory(filepath.Dir(at))
}

// writeSynced creates a file with mode 0600 and fsyncs it. Otherwise a power failure could leave an
// empty key in a directory that is never overwritten.
func writeSynced(name string, content []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}

// syncDirectory fsyncs a directory. It does nothing on Windows, which does not support that.
func syncDirectory(name string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

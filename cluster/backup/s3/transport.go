package s3

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/minio/minio-go/v7"

	"example.com/gstate/internal/pemtext"
)

// newTransport returns the transport for an endpoint. bundle is the file with additional CAs, or "".
func newTransport(secure bool, bundle string) (http.RoundTripper, error) {
	transport, err := minio.DefaultTransport(secure)
	if err == nil && secure && bundle != "" {
		if transport.TLSClientConfig.RootCAs, err = loadRoots(bundle); err != nil {
			err = fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
	}
	return checkedTransport{abortLimiter{transport}}, err
}

// loadRoots returns the certificates in a PEM or DER file. Like the AWS SDKs, it does not add the system's.
func loadRoots(name string) (*x509.CertPool, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if certificate, err := x509.ParseCertificate(data); err == nil {
		roots.AddCert(certificate)
		return roots, nil
	}
	text := pemtext.Clean(data)
	found, want := 0, bytes.Count(text, []byte("-----BEGIN CERTIFICATE-----"))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		// A distribution's bundle may include old certificates that Go rejects.
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			roots.AddCert(certificate)
			found++
		}
	}
	switch {
	case found > 0:
		return roots, nil
	case want > 0:
		return nil, fmt.Errorf("the certificates in %s are damaged or truncated", name)
	}
	return nil, fmt.Errorf("%s holds no certificate: want PEM, which begins with -----BEGIN CERTIFICATE-----", name)
}

// abortGrace is how long an attempt to abort an upload may outlast its operation.
const abortGrace = time.Second

// abortLimiter limits the requests that abort an upload. The client would wait a minute for a store that hangs,
// and delay a node's shutdown.
type abortLimiter struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t abortLimiter) RoundTrip(request *http.Request) (*http.Response, error) {
	if request.Method != http.MethodDelete || !request.URL.Query().Has("uploadId") {
		return t.RoundTripper.RoundTrip(request)
	}
	ctx, cancel := context.WithCancel(request.Context()) // the client ends that context once it has read the response
	stop := context.AfterFunc(operationOf(ctx), func() { time.AfterFunc(abortGrace, cancel) })
	context.AfterFunc(ctx, func() { stop() })
	return t.RoundTripper.RoundTrip(request.WithContext(ctx))
}

// checkedTransport rejects listings that do not come from an S3 server. The client would decode any
// other XML or HTML document, such as a console's or a proxy's page, as an empty bucket.
type checkedTransport struct{ http.RoundTripper }

// rootBytes is how much of a listing is searched for its root element.
const rootBytes = 4 << 10

// RoundTrip implements http.RoundTripper.
func (t checkedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err != nil || response.StatusCode != http.StatusOK || !request.URL.Query().Has("list-type") {
		return response, err
	}
	buffered := bufio.NewReaderSize(response.Body, rootBytes)
	head, err := buffered.Peek(rootBytes)
	if err == nil || err == io.EOF {
		err = checkRoot(head)
	}
	if err != nil {
		response.Body.Close()
		return nil, err
	}
	response.Body = struct {
		io.Reader
		io.Closer
	}{buffered, response.Body}
	return response, nil
}

func checkRoot(head []byte) error {
	for decoder := xml.NewDecoder(bytes.NewReader(head)); ; {
		token, err := decoder.Token()
		root, isElement := token.(xml.StartElement)
		if isElement && (root.Name.Local == "ListBucketResult" || root.Name.Local == "ListBucketV2Result" || root.Name.Local == "ListObjectsV2Response") {
			return nil
		}
		if isElement || err != nil {
			return errors.New("the response is not the listing of an S3 bucket: check the endpoint and its port")
		}
	}
}

// explain adds the remedy to a certificate error. It does not wrap the cause, because callers take a
// wrapped certificate error for one of a cluster's own certificates.
func explain(err error) error {
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown || errors.As(err, new(x509.SystemRootsError)) {
		return fmt.Errorf("%v: name the file with the CA of the S3 server in AWS_CA_BUNDLE, or install the system's root certificates", err)
	}
	if _, rejected := errors.AsType[*tls.CertificateVerificationError](err); rejected {
		return fmt.Errorf("%v: check the S3 endpoint and the certificate of that server", err)
	}
	if errors.Is(err, http.ErrSchemeMismatch) || errors.As(err, new(tls.RecordHeaderError)) {
		return fmt.Errorf("%v: the S3 endpoint does not use TLS", err)
	}
	return err
}

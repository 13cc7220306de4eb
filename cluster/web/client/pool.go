package client

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.com/gstate/transport/certs"
)

// maxIdleConnections is the largest burst of calls to one node whose connections are all kept for the next
// burst. A TLS handshake costs about ten writes. A node at its connection limit closes idle ones first.
const maxIdleConnections = 1024

// newPool returns a connection pool. net/http resends only GET requests, and requests of which it has written nothing.
func newPool(config *tls.Config) *http.Transport {
	return &http.Transport{
		DialContext: dial, TLSHandshakeTimeout: dialTimeout, TLSClientConfig: config,
		MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: time.Minute, // a node closes idle connections after 2 minutes
	}
}

// reloadingPool starts a new connection pool whenever the credentials change. Reloading for each handshake
// would not suffice: a busy connection stays open, and a node rejects its requests once its certificate expires.
type reloadingPool struct {
	// base has the other TLS settings, or is nil.
	base        *tls.Config
	credentials func() certs.Credentials

	mu sync.Mutex
	// pool is nil before the first request. Its connections use loaded.
	pool   *http.Transport
	loaded certs.Credentials
}

// RoundTrip implements http.RoundTripper.
func (p *reloadingPool) RoundTrip(r *http.Request) (*http.Response, error) {
	return p.current().RoundTrip(r)
}

// current returns the pool for the current credentials.
func (p *reloadingPool) current() *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.credentials()
	if p.pool != nil {
		if now.Authorities.Equal(p.loaded.Authorities) && slices.EqualFunc(now.Certificate.Certificate, p.loaded.Certificate.Certificate, bytes.Equal) {
			return p.pool
		}
		p.pool.CloseIdleConnections() // the others close when their requests end
	}
	config := now.ClientConfig()
	if merged := p.base.Clone(); merged != nil {
		// A resumed session would keep the previous certificate.
		merged.Certificates, merged.RootCAs, merged.ClientSessionCache = config.Certificates, config.RootCAs, nil
		config = merged
	}
	p.pool, p.loaded = newPool(config), now
	return p.pool
}

// CloseIdleConnections is called by the http.Client method of the same name.
func (p *reloadingPool) CloseIdleConnections() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.pool != nil {
		p.pool.CloseIdleConnections()
	}
}

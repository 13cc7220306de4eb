package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/transport/certs"
)

// Config configures a [Client]. Only Addresses is required.
type Config struct {
	// Addresses lists the nodes in the order to try them. Each is host:port or a URL,
	// which may have a path prefix.
	Addresses []string
	// Timeout bounds each call across all addresses; the client allows one more second
	// for the node's own timeout response. For a watch it bounds the time to connect,
	// and for a backup or a restore the time without progress. The default is
	// [api.DefaultTimeout], and the maximum is [api.MaxTimeout].
	Timeout time.Duration
	// TLS holds the cluster's CA and the client's certificate, if any. If it is set,
	// addresses without a scheme use HTTPS. A long-running client should set Credentials instead.
	TLS *tls.Config
	// Credentials, if not nil, returns the client's current certificate, if any, and the trusted CAs. Use
	// the Credentials method of the result of [certs.OpenClientFolder]. It is called before each request, so
	// the client follows a renewal or a rotation of the CA without interrupting calls or watches. It
	// enables HTTPS as TLS does, and replaces the Certificates and RootCAs of TLS if both are set.
	Credentials func() certs.Credentials
	// Token, if not empty, is sent as a bearer token with every request. White space and a byte
	// order mark around it are ignored, so it can be the content of a UTF-8 file. If it has a control
	// character, such as a second line, New returns [ErrUnauthenticated].
	Token string
	// TokenFunc, if not nil, returns the current token, in the same form as Token, which must then be empty.
	// It is called for each call and each connection of a watch, so locks and watches outlast a rotation.
	// It must be safe for concurrent use, and return promptly. Reading a local file is fast enough.
	//
	// If TokenFunc fails, or returns a token that is empty, malformed or unknown to the node, the error is
	// [ErrUnauthenticated], and a watch ends. Replace a token's file by renaming, so that it is never empty.
	// A call that a node rejects for a token that was replaced meanwhile starts again, with a new timeout.
	TokenFunc func() (string, error)
	// Transport, if not nil, replaces the client's connection pool and its use of TLS and Credentials.
	// It must not resend requests. A write then fails over only if the transport
	// returns a [*net.OpError] for "dial". A transport other than an [*http.Transport] gets one request for each call,
	// with that call's context, and never a batch.
	Transport http.RoundTripper
}

// Client calls the nodes of one cluster. It is safe for concurrent use, and has no
// goroutines between calls other than those of idle connections and unfinished dials.
type Client struct {
	// bases are the node URLs, without trailing slashes. It is never empty.
	bases   []string
	timeout time.Duration
	// token is sent with each request. If tokens is not nil, withToken sets it in a copy of the client.
	token  string
	tokens tokenSource
	http   *http.Client
	// untraced reports that the transport may not report its connections to httptrace.
	untraced bool
	route    *route
	// batches is nil if the transport may need the context of each call.
	batches *batcher
}

// New returns a client, or an error if cfg is invalid. It does not connect. The client
// follows no redirects and ignores the proxy settings of the environment.
func New(cfg Config) (*Client, error) {
	if cfg.Timeout < 0 || cfg.Timeout > api.MaxTimeout {
		return nil, fmt.Errorf("timeout %v: want 0 to %v", cfg.Timeout, api.MaxTimeout)
	}
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("at least one node address is required")
	}
	if cfg.Token != "" && cfg.TokenFunc != nil {
		return nil, errors.New("set either Token or TokenFunc, not both")
	}
	token, err := cleanToken(cfg.Token)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnauthenticated, err)
	}
	if token == "" && cfg.Token != "" {
		token = " " // without the header, the caller would get the permissions of its certificate
	}
	c := &Client{
		timeout: cmp.Or(cfg.Timeout, api.DefaultTimeout), token: token, untraced: cfg.Transport != nil, route: new(route),
		http: &http.Client{
			Transport:     cfg.Transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	c.tokens = cfg.TokenFunc
	_, plain := cfg.Transport.(*http.Transport)
	if plain || cfg.Transport == nil {
		c.batches = newBatcher()
	}
	switch {
	case cfg.Transport != nil:
	case cfg.Credentials != nil:
		c.http.Transport = &reloadingPool{base: cfg.TLS, credentials: cfg.Credentials}
	default:
		c.http.Transport = newPool(cfg.TLS)
	}
	scheme := "http"
	if cfg.TLS != nil || cfg.Credentials != nil {
		scheme = "https"
	}
	for _, address := range cfg.Addresses {
		base, err := baseURL(address, scheme)
		if err != nil {
			return nil, err
		}
		c.bases = append(c.bases, base)
	}
	return c, nil
}

// baseURL converts a node address to a URL without a trailing slash, using scheme if the address
// has none. It keeps the path, because nodes may be served under a prefix. A port without a
// host, as in :8001 or 8001, is on this machine.
func baseURL(address, scheme string) (string, error) {
	if _, err := strconv.ParseUint(address, 10, 16); err == nil {
		address = ":" + address
	}
	if !strings.Contains(address, "://") {
		address = scheme + "://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Host == ":" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("%q is not a valid node address: want http://host:port", address)
	}
	if u.Hostname() == "" {
		u.Host = "127.0.0.1" + u.Host // a node rejects a Host header without a name
	}
	return strings.TrimRight(u.Scheme+"://"+u.Host+u.EscapedPath(), "/"), nil
}

// Close closes idle connections. It does not interrupt calls; cancel their contexts.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Addresses returns the URLs of the nodes, in the configured order.
func (c *Client) Addresses() []string { return slices.Clone(c.bases) }

// Timeout returns the timeout of each call.
func (c *Client) Timeout() time.Duration { return c.timeout }

// WithTimeout returns a client with another timeout, which is limited to the range
// from 1 ms to [api.MaxTimeout]. It shares c's connections and preferred node.
func (c *Client) WithTimeout(timeout time.Duration) *Client {
	derived := *c
	derived.timeout = min(max(timeout, time.Millisecond), api.MaxTimeout)
	return &derived
}

// Nodes returns one client for each address, in the configured order. Each calls only
// its own node, and shares c's connections.
func (c *Client) Nodes() []*Client {
	nodes := make([]*Client, len(c.bases))
	for i := range nodes {
		node := *c
		node.bases, node.route = c.bases[i:i+1], new(route)
		nodes[i] = &node
	}
	return nodes
}

// Do sends a request for which the client has no method, and returns the body of the
// response. path is percent-encoded and begins with a slash, and body is JSON or nil.
// A request other than GET or HEAD counts as a write, unless it is [Idempotent].
func (c *Client) Do(ctx context.Context, method, path string, body []byte, options ...Option) ([]byte, error) {
	r := request{caller: "Do", method: method, path: path, body: body, write: method != http.MethodGet && method != http.MethodHead}
	return c.call(ctx, r.with(options))
}

// decode makes a call and decodes its response. body is marshaled unless it is nil.
func decode[T any](ctx context.Context, c *Client, r request, body any) (result T, err error) {
	if body != nil {
		if r.body, err = json.Marshal(body); err != nil {
			return result, argumentError(err)
		}
	}
	response, err := c.call(ctx, r)
	if err == nil {
		err = unmarshal(response, &result)
	}
	return result, err
}

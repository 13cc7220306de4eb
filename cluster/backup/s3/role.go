package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// credentialsTimeout limits one retrieval of a role's credentials. It is longer than the minute for
// which the transport awaits a response's header, so that a slow endpoint still works. It is shorter than
// the 2 minutes after which a backup.Archive blames the store for a lack of progress.
const credentialsTimeout = 90 * time.Second

var errCredentialsTimeout = fmt.Errorf("no complete response within %v", credentialsTimeout)

// roleClients lends clients that sign their requests with the credentials of an IAM role.
//
// A client's requests share one retrieval of credentials, which ends with the operation that began it.
// Each operation therefore borrows a client of its own. Clients are reused, because they cache the
// credentials and the bucket's region.
type roleClients struct {
	// connect returns a new client with the given credentials.
	connect func(*credentials.Credentials) (*minio.Client, error)

	mu sync.Mutex
	// idle is guarded by mu.
	idle []*minio.Client
}

// borrow returns a client that only the caller uses until it calls release.
func (c *roleClients) borrow(ctx context.Context) (client *minio.Client, release func(), err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if last := len(c.idle) - 1; last >= 0 {
		client, c.idle = c.idle[last], c.idle[:last]
	} else {
		client, err = c.connect(credentials.New(new(roleProvider)))
		if err != nil {
			return nil, nil, err
		}
	}
	return client, func() {
		if ctx.Err() != nil {
			return // its retrieval may still be running, and would fail the next operation too
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.idle = append(c.idle, client)
	}, nil
}

// roleProvider is a credentials.IAM that can be canceled, and whose errors name the credentials endpoint.
type roleProvider struct {
	iam credentials.IAM
}

// IsExpired implements credentials.Provider.
func (p *roleProvider) IsExpired() bool { return p.iam.IsExpired() }

// Retrieve implements credentials.Provider. A minio.Client calls RetrieveWithCredContext instead.
func (p *roleProvider) Retrieve() (credentials.Value, error) {
	return credentials.Value{}, errors.ErrUnsupported
}

// RetrieveWithCredContext implements credentials.Provider.
func (p *roleProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	operation := operationOf(cc.Context)
	ctx, cancel := context.WithTimeoutCause(operation, credentialsTimeout, errCredentialsTimeout)
	defer cancel()
	requests := &retrieval{ctx: ctx, transport: cc.Client.Transport}
	client := *cc.Client
	client.Transport = requests
	value, err := p.iam.RetrieveWithCredContext(&credentials.CredContext{Client: &client, Endpoint: cc.Endpoint})
	if err == nil && (value.AccessKeyID == "" || value.SecretAccessKey == "") {
		// The client would send unsigned requests, and report that the store refuses them.
		err = errors.New("the response has no access key")
		p.iam.Expiry = credentials.Expiry{}
	}
	switch {
	case err == nil:
		return value, nil
	case operation.Err() != nil:
		return credentials.Value{}, operation.Err()
	case ctx.Err() != nil:
		err = errCredentialsTimeout
	}
	return credentials.Value{}, requests.explain(err)
}

// retrieval is the transport of the requests that retrieve credentials once. They are sequential.
type retrieval struct {
	// ctx ends the requests and their bodies. It is done when the retrieval returns, at the latest.
	ctx       context.Context
	transport http.RoundTripper
	// host received the last request, and refusal is the status of its response unless that is 200.
	host, refusal string
}

// RoundTrip implements http.RoundTripper.
func (r *retrieval) RoundTrip(request *http.Request) (*http.Response, error) {
	// The request's own deadline must remain: it selects the older protocol of an instance's endpoint.
	ctx, cancel := context.WithCancel(request.Context())
	context.AfterFunc(r.ctx, cancel)
	r.host, r.refusal = request.URL.Host, ""
	response, err := r.transport.RoundTrip(request.WithContext(ctx))
	if err == nil && response.StatusCode != http.StatusOK {
		r.refusal = response.Status
	}
	return response, err
}

// explain says why the retrieval failed. It does not wrap err, because callers would take a missing
// token file for a missing object, and a certificate error for one of the store.
func (r *retrieval) explain(err error) error {
	const failed = "cannot get the credentials of the IAM role"
	if r.host == "" {
		return fmt.Errorf("%s: %v", failed, err)
	}
	if request, ok := errors.AsType[*url.Error](err); ok {
		err = request.Err // the URL's path can be a secret
	}
	reason := err.Error()
	if r.refusal != "" && r.refusal != reason {
		reason = r.refusal + ": " + reason
	}
	return fmt.Errorf("%s from the credentials endpoint %s: %s", failed, r.host, reason)
}

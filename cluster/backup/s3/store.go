package s3

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"example.com/gstate/cluster/backup"
)

const (
	// partBytes is the smallest part of an upload that S3 accepts. With 10,000 parts, a backup may have 48 GiB.
	partBytes = 5 << 20
	// smallBytes is the size below which an object is sent in one request.
	smallBytes = 128 << 10
	// browseLimit is the most names that Browse returns.
	browseLimit = 5000
)

// Store implements [backup.Store] with the objects directly below one prefix of a bucket.
type Store struct {
	client *minio.Client
	// role, if not nil, lends the clients that are used instead of client.
	role           *roleClients
	bucket, prefix string
}

// New returns a store that uses the given client. The bucket must exist.
func New(client *minio.Client, bucket, prefix string) *Store {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return &Store{client: client, bucket: bucket, prefix: prefix}
}

// borrow returns the context and the client for one operation, which must call release after its last request.
func (s *Store) borrow(ctx context.Context) (_ context.Context, client *minio.Client, release func(), err error) {
	client, release = s.client, func() {}
	if s.role != nil {
		client, release, err = s.role.borrow(ctx)
	}
	return withOperation(ctx), client, release, err
}

// Locate returns the URL of an object, without the parameters of [Open].
func (s *Store) Locate(name string) string {
	if prefix, ok := s.resolve(name); ok && strings.HasPrefix(name, "..") {
		return "s3://" + s.bucket + "/" + prefix
	}
	return "s3://" + s.bucket + "/" + s.prefix + name
}

// resolve returns the prefix of a directory of Browse. ok is false above the root of the bucket.
func (s *Store) resolve(dir string) (prefix string, ok bool) {
	prefix = s.prefix
	for part := range strings.SplitSeq(strings.TrimSuffix(dir, "/"), "/") {
		switch {
		case part == ".":
		case part != "..":
			prefix += part + "/"
		case prefix == "":
			return "", false
		default:
			prefix, _ = path.Split(strings.TrimSuffix(prefix, "/"))
		}
	}
	return prefix, true
}

// Open returns the store at a URL of the form s3://bucket/prefix, without contacting it. getenv is
// normally os.Getenv. The URL may have these parameters:
//
//	endpoint     the server's URL; default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon's
//	region       default: AWS_REGION, AWS_DEFAULT_REGION or what the server reports
//	credentials  "role" to use the IAM role of the pod, task or instance
//
// Without a role, the credentials are AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
// AWS_SESSION_TOKEN. AWS_CA_BUNDLE names a file with the CAs to trust instead of the system's.
// A line ending after a variable's value is ignored.
// Errors never quote the URL, which may hold a secret by mistake.
//
// A role's credentials are retrieved when an operation needs them. The process's environment, not getenv,
// selects the credentials endpoint. The retrieval ends with the operation's context, and takes at most 90 s.
func Open(location string, getenv func(string) string) (*Store, error) {
	env := func(name string) string { return strings.TrimRight(getenv(name), "\r\n") }
	u, err := url.Parse(location)
	if err != nil || u.Scheme != "s3" || u.User != nil || u.Fragment != "" || strings.Contains(u.Host, ":") || s3utils.CheckValidBucketName(u.Host) != nil {
		return nil, errors.New("want s3://bucket/prefix, with the credentials in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	query, err := url.ParseQuery(u.RawQuery)
	for key := range query {
		if key != "endpoint" && key != "region" && (key != "credentials" || query.Get(key) != "role") {
			err = errors.ErrUnsupported
		}
	}
	if err != nil {
		return nil, errors.New("an S3 URL may have only the parameters endpoint, region and credentials=role")
	}
	if query.Has("endpoint") && query.Get("endpoint") == "" {
		return nil, errors.New("the endpoint in the S3 URL is empty: omit the parameter to use AWS_ENDPOINT_URL or Amazon's")
	}
	// The endpoint is trimmed last, so that a blank one is an error and does not select Amazon's.
	endpoint := cmp.Or(query.Get("endpoint"), getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com")
	server, err := url.Parse(strings.TrimRight(endpoint, "\r\n"))
	if err != nil || server.Scheme != "http" && server.Scheme != "https" || server.User != nil || strings.Trim(server.Path, "/") != "" {
		return nil, errors.New("the S3 endpoint must be https://host[:port] or http://host[:port]")
	}
	id, secret := env("AWS_ACCESS_KEY_ID"), env("AWS_SECRET_ACCESS_KEY")
	if !query.Has("credentials") && (id == "" || secret == "") {
		return nil, errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add ?credentials=role to the URL")
	}
	transport, err := newTransport(server.Scheme == "https", env("AWS_CA_BUNDLE"))
	if err != nil {
		return nil, err
	}
	region := cmp.Or(query.Get("region"), env("AWS_REGION"), env("AWS_DEFAULT_REGION"))
	connect := func(keys *credentials.Credentials) (*minio.Client, error) {
		return minio.New(server.Host, &minio.Options{
			Transport: transport, Creds: keys, Secure: server.Scheme == "https", Region: region,
			MaxRetries: 3, // the node retries too, and reports the reason meanwhile
		})
	}
	// With a role, this client only validates the endpoint.
	client, err := connect(credentials.NewStaticV4(id, secret, env("AWS_SESSION_TOKEN")))
	if err != nil {
		return nil, fmt.Errorf("the S3 endpoint: %w", err)
	}
	store := New(client, u.Host, u.Path)
	if query.Has("credentials") {
		store.client, store.role = nil, &roleClients{connect: connect}
	}
	return store, nil
}

// BufferBytes returns the memory that Put holds.
func (s *Store) BufferBytes() int64 { return partBytes + smallBytes }

// Put implements [backup.Store].
//
// It sends an object of 128 KiB or more in parts, each with a checksum. Google Cloud Storage instead gets
// one request without a checksum, which is not repeated if it is interrupted. A [backup.Archive] verifies
// every upload by reading it back.
//
// If ctx ends during an upload in parts, Put tries to abort that upload before it returns. If the server does not
// respond, that takes a few seconds for a store from [Open], and a minute with the client given to [New].
func (s *Store) Put(ctx context.Context, name string, content io.Reader) error {
	buffered, size := bufio.NewReaderSize(content, smallBytes), int64(-1)
	if head, err := buffered.Peek(smallBytes); err == io.EOF {
		content, size = bytes.NewReader(head), int64(len(head))
	} else if content = buffered; err != nil {
		return err
	}
	ctx, client, release, err := s.borrow(ctx)
	if err != nil {
		return err
	}
	defer release()
	// Every compatible server knows Content-MD5, and a bucket with object lock requires a checksum.
	options := minio.PutObjectOptions{PartSize: partBytes, SendContentMd5: true}
	if s3utils.IsGoogleEndpoint(*client.EndpointURL()) {
		// Without TLS, the client would sign each chunk, which Google does not support.
		options.DisableContentSha256 = true
		if size < 0 {
			// The client sends this host no parts, and the MD5 of the whole is not known in advance.
			body := &stream{content: content}
			defer body.release()
			content, options.SendContentMd5 = body, false
		}
	}
	_, err = client.PutObject(ctx, s.bucket, s.prefix+name, content, size, options)
	return explain(err)
}

// Get implements [backup.Store].
func (s *Store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, client, release, err := s.borrow(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	body, _, _, err := minio.Core{Client: client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	return body, explain(err)
}

// List implements [backup.Store].
func (s *Store) List(ctx context.Context) (objects []backup.Object, _ error) {
	ctx, client, release, err := s.borrow(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	for object := range client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix}) {
		if object.Err != nil {
			return nil, explain(object.Err)
		}
		if name := strings.TrimPrefix(object.Key, s.prefix); name != "" && !strings.Contains(name, "/") {
			objects = append(objects, backup.Object{Name: name, Size: object.Size})
		}
	}
	return objects, ctx.Err() // the iterator may end early without an error
}

// Browse implements [backup.Browser]. It fails for the store itself if its prefix is the name of an object.
func (s *Store) Browse(ctx context.Context, dir string) (names []string, _ error) {
	prefix, ok := s.resolve(dir)
	if !ok {
		return nil, fs.ErrNotExist
	}
	ctx, client, release, err := s.borrow(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if dir == "." && prefix != "" {
		key := strings.TrimSuffix(prefix, "/")
		// Some tools represent a directory by an empty object, and a policy may allow only the prefix.
		switch info, err := client.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{}); {
		case err == nil && info.Size > 0:
			return nil, fmt.Errorf("s3://%s/%s is an object, not a prefix: the name of a single backup must end in .gstate or .age", s.bucket, key)
		case err != nil && minio.ToErrorResponse(err).StatusCode/100 != 4:
			return nil, explain(err)
		}
	}
	for object := range client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if minio.ToErrorResponse(object.Err).StatusCode == http.StatusForbidden {
			return nil, fmt.Errorf("%w: %w", fs.ErrPermission, object.Err)
		} else if object.Err != nil {
			return nil, explain(object.Err)
		}
		if name := strings.TrimPrefix(object.Key, prefix); name != "" {
			if names = append(names, name); len(names) == browseLimit {
				break
			}
		}
	}
	return names, ctx.Err()
}

// Delete implements [backup.Store].
func (s *Store) Delete(ctx context.Context, name string) error {
	ctx, client, release, err := s.borrow(ctx)
	if err != nil {
		return err
	}
	defer release()
	return explain(client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}))
}

// Package s3 stores backups in Amazon S3 or compatible storage.
package s3

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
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
)

// Store implements [backup.Store] with the objects directly below one prefix of a bucket.
type Store struct {
	client         *minio.Client
	bucket, prefix string
}

// New returns a store that uses the given client. The bucket must exist.
func New(client *minio.Client, bucket, prefix string) *Store {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return &Store{client, bucket, prefix}
}

// Locate returns the URL of an object, without the parameters of [Open].
func (s *Store) Locate(name string) string { return "s3://" + s.bucket + "/" + s.prefix + name }

// Open returns the store at a URL of the form s3://bucket/prefix, without contacting it. getenv is
// normally os.Getenv. The URL may have these parameters:
//
//	endpoint     the server's URL; default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or Amazon's
//	region       default: AWS_REGION, AWS_DEFAULT_REGION or what the server reports
//	credentials  "role" to use the IAM role of the pod, task or instance
//
// Without a role, the credentials are AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
// AWS_SESSION_TOKEN. Errors never quote the URL, which may hold a secret by mistake.
func Open(location string, getenv func(string) string) (*Store, error) {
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
	server, err := url.Parse(cmp.Or(query.Get("endpoint"), getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil || server.Scheme != "http" && server.Scheme != "https" || server.User != nil || strings.Trim(server.Path, "/") != "" {
		return nil, errors.New("the S3 endpoint must be https://host[:port] or http://host[:port]")
	}
	id, secret := getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY")
	keys := credentials.NewStaticV4(id, secret, getenv("AWS_SESSION_TOKEN"))
	if query.Has("credentials") {
		keys = credentials.NewIAM("")
	} else if id == "" || secret == "" {
		return nil, errors.New("no S3 credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add ?credentials=role to the URL")
	}
	client, err := minio.New(server.Host, &minio.Options{
		Creds: keys, Secure: server.Scheme == "https", Region: cmp.Or(query.Get("region"), getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION")),
		MaxRetries: 3, // the node retries too, and reports the reason meanwhile
	})
	if err != nil {
		return nil, fmt.Errorf("the S3 endpoint: %w", err)
	}
	return New(client, u.Host, u.Path), nil
}

// BufferBytes returns the memory that Put holds.
func (s *Store) BufferBytes() int64 { return partBytes + smallBytes }

// Put implements [backup.Store].
func (s *Store) Put(ctx context.Context, name string, content io.Reader) error {
	buffered, size := bufio.NewReaderSize(content, smallBytes), int64(-1)
	if head, err := buffered.Peek(smallBytes); err == io.EOF {
		content, size = bytes.NewReader(head), int64(len(head))
	} else if content = buffered; err != nil {
		return err
	}
	// Every compatible server knows Content-MD5, and a bucket with object lock requires a checksum.
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, content, size, minio.PutObjectOptions{PartSize: partBytes, SendContentMd5: true})
	return err
}

// Get implements [backup.Store].
func (s *Store) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	return body, err
}

// List implements [backup.Store].
func (s *Store) List(ctx context.Context) (objects []backup.Object, _ error) {
	for object := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix}) {
		if object.Err != nil {
			return nil, object.Err
		}
		if name := strings.TrimPrefix(object.Key, s.prefix); name != "" && !strings.Contains(name, "/") {
			objects = append(objects, backup.Object{Name: name, Size: object.Size})
		}
	}
	return objects, ctx.Err() // the iterator may end early without an error
}

// Delete implements [backup.Store].
func (s *Store) Delete(ctx context.Context, name string) error {
	return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
}

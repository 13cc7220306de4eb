package s3_test

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"example.com/gstate/cluster/backup/s3"
	"example.com/gstate/internal/testkit/tier"
)

const google = "storage.googleapis.com"

// mockBucket holds at most one object, whose name is "backup".
type mockBucket struct {
	mu            sync.Mutex
	object, parts []byte
	// unchecked counts the accepted bodies that lacked their MD5.
	unchecked int
	// failures is the number of uploads that are still to get the status 503.
	failures int
}

func (b *mockBucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	b.mu.Lock()
	defer b.mu.Unlock()
	w.Header().Set("ETag", `"tag"`)
	w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
	switch query := r.URL.Query(); {
	case err != nil:
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodPut && b.failures > 0:
		b.failures--
		w.WriteHeader(http.StatusServiceUnavailable)
	case r.Method == http.MethodPut:
		if sum := md5.Sum(body); r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) {
			b.unchecked++
		}
		if query.Has("uploadId") {
			b.parts = append(b.parts, body...)
		} else {
			b.object = body
		}
	case query.Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPost:
		b.object = b.parts
		fmt.Fprint(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
	case r.Method == http.MethodDelete:
		b.object = nil
		w.WriteHeader(http.StatusNoContent)
	case query.Has("list-type"):
		fmt.Fprintf(w, "<ListBucketResult><Contents><Key>backup</Key><Size>%d</Size></Contents></ListBucketResult>", len(b.object))
	default:
		w.Write(b.object)
	}
}

func (b *mockBucket) state() (object []byte, unchecked int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.object, b.unchecked
}

// serveAs returns a store whose client takes b for the given host. The host is never resolved:
// the transport has no proxy, and dials only the mock's loopback address.
func (b *mockBucket) serveAs(t *testing.T, host string, secure bool) *s3.Store {
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", server.Listener.Addr().String())
	}
	transport := &http.Transport{DialContext: dial, DialTLSContext: dial}
	t.Cleanup(transport.CloseIdleConnections)
	client, err := minio.New(host, &minio.Options{
		Transport: transport, Creds: credentials.NewStaticV4("id", "secret", ""), Secure: secure, Region: "us-east-1", MaxRetries: 2})
	if err != nil {
		t.Fatal(err)
	}
	return s3.New(client, "bucket", "")
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

// The client chooses its requests by the name of the host.
func TestEachProviderStoresObjectsOfEachSize(t *testing.T) {
	tier.Long(t)
	data := randomBytes(5<<20 + 1)
	for _, endpoint := range []string{
		"https://" + google, "https://" + google + ":443", "http://" + google, "https://s3.amazonaws.com",
		"https://op-1.s3-outposts.us-east-1.amazonaws.com", "https://oss-cn-hangzhou.aliyuncs.com", "https://storage.test",
	} {
		scheme, host, _ := strings.Cut(endpoint, "://")
		for _, size := range []int{128<<10 - 1, 128 << 10, len(data)} {
			t.Run(fmt.Sprint(scheme, " ", host, " ", size), func(t *testing.T) {
				ctx, bucket := t.Context(), new(mockBucket)
				store := bucket.serveAs(t, host, scheme == "https")
				if err := store.Put(ctx, "backup", bytes.NewReader(data[:size])); err != nil {
					t.Fatal(err)
				}
				streamed := strings.HasPrefix(host, google) && size >= 128<<10
				if _, unchecked := bucket.state(); unchecked > 0 && !streamed {
					t.Errorf("%d requests lack their MD5", unchecked)
				}
				body, err := store.Get(ctx, "backup")
				if err != nil {
					t.Fatal(err)
				}
				defer body.Close()
				if got, err := io.ReadAll(body); err != nil || !bytes.Equal(got, data[:size]) {
					t.Errorf("read %d bytes that differ, %v", len(got), err)
				}
				if objects, err := store.List(ctx); err != nil || len(objects) != 1 || objects[0].Size != int64(size) {
					t.Errorf("listed %v, %v", objects, err)
				}
				if err := store.Delete(ctx, "backup"); err != nil {
					t.Error(err)
				}
			})
		}
	}
}

func TestARetriedUploadStoresAllOrNothing(t *testing.T) {
	for _, c := range []struct {
		host     string
		size     int
		succeeds bool
	}{{google, 100, true}, {google, 200 << 10, false}, {"storage.test", 200 << 10, true}} {
		data, bucket := randomBytes(c.size), &mockBucket{failures: 1}
		err := bucket.serveAs(t, c.host, true).Put(t.Context(), "backup", bytes.NewReader(data))
		object, _ := bucket.state()
		if (err == nil) != c.succeeds || c.succeeds && !bytes.Equal(object, data) || !c.succeeds && object != nil {
			t.Errorf("%v: stored %d bytes, with the error %v", c, len(object), err)
		}
	}
}

func TestPutReportsAFailedReadAndStoresNothing(t *testing.T) {
	tier.Long(t)
	failure := errors.New("no more content")
	for _, host := range []string{google, "storage.test"} {
		bucket := new(mockBucket)
		content := io.MultiReader(bytes.NewReader(randomBytes(200<<10)), iotest.ErrReader(failure))
		err := bucket.serveAs(t, host, true).Put(t.Context(), "backup", content)
		if object, _ := bucket.state(); !errors.Is(err, failure) || object != nil {
			t.Errorf("%s: stored %d bytes, with the error %v", host, len(object), err)
		}
	}
}

package s3_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/internal/testkit/tier"
)

// newest returns the error of looking for a backup at location.
func newest(t *testing.T, location string, env map[string]string) error {
	store, err := open(location, env)
	if err == nil {
		_, err = (&backup.Archive{Store: store}).Newest(t.Context())
	}
	return err
}

// bucketWith serves the listing of a bucket with one object.
func bucketWith(key string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		prefix := r.URL.Query().Get("prefix")
		rest, below := strings.CutPrefix(key, prefix)
		switch dir, _, deeper := strings.Cut(rest, "/"); {
		case r.URL.Path == "/bucket/"+key:
			w.Header().Set("Last-Modified", "Mon, 02 Jan 2006 15:04:05 GMT")
			w.Header().Set("Content-Length", "7")
		case r.URL.Path != "/bucket/":
			w.WriteHeader(http.StatusNotFound)
		case prefix == "" && key == "denied":
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		case !below:
			fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?><ListBucketResult></ListBucketResult>`)
		case deeper:
			fmt.Fprintf(w, "<ListBucketResult><CommonPrefixes><Prefix>%s/</Prefix></CommonPrefixes></ListBucketResult>", prefix+dir)
		default:
			fmt.Fprintf(w, "<ListBucketResult><Contents><Key>%s</Key><Size>7</Size></Contents></ListBucketResult>", key)
		}
	}
}

func TestOnlyAnEmptyPrefixOfABucketIsEmpty(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const name = "20000101T000000.000Z-r1-n1-0000000000000001-0000000000000002-0000000000000003.gstate"
	for _, test := range []struct {
		server http.HandlerFunc
		want   string
	}{
		{bucketWith("a/other/" + name), backup.ErrEmpty.Error()},
		{bucketWith("denied"), backup.ErrEmpty.Error()},
		{bucketWith("a/store/prod/" + name), "backups in s3://bucket/a/store/prod/:"},
		{bucketWith("a/" + name), "backups in s3://bucket/a/:"},
		{bucketWith("a/store/x/y/" + name), `holds "x/"`},
		{bucketWith("a/store"), "is an object"},
		{func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html><body>Sign in</body></html>") }, "not the listing of an S3 bucket"},
	} {
		server := httptest.NewServer(test.server)
		err := newest(t, "s3://bucket/a/store", environment(server.URL))
		if err == nil || !strings.Contains(err.Error(), test.want) || errors.Is(err, backup.ErrEmpty) != (test.want == backup.ErrEmpty.Error()) {
			t.Errorf("got %v, want %q", err, test.want)
		}
		server.Close()
	}
}

func TestCABundle(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	server := httptest.NewUnstartedServer(bucketWith("other"))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	env := environment(server.URL)
	if err := newest(t, "s3://bucket/a", env); err == nil || !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
		t.Errorf("without a bundle: %v", err)
	}
	text, empty := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})), backup.ErrEmpty.Error()
	env["AWS_CA_BUNDLE"] = filepath.Join(t.TempDir(), "ca")
	for _, test := range []struct{ form, content, want string }{
		{"PEM", text, empty},
		{"DER", string(server.Certificate().Raw), empty},
		{"a byte order mark and CRLF", "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"), empty},
		{"UTF-16", "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00", empty},
		{"joined without a line break", strings.TrimSpace(text) + text, empty},
		{"truncated", text[:200], "damaged or truncated"},
		{"empty", "", "holds no certificate"},
	} {
		if err := os.WriteFile(env["AWS_CA_BUNDLE"], []byte(test.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := newest(t, "s3://bucket/a", env); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.form, err, test.want)
		}
	}
}

func TestCanceledUploadDoesNotWaitForAStoreThatHangs(t *testing.T) {
	tier.Long(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var aborted atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("uploads") {
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Method == http.MethodDelete {
			aborted.Store(true)
		}
		cancel()
		select {
		case <-r.Context().Done():
		case <-time.After(20 * time.Second):
			t.Errorf("the %s request outlasts its operation", r.Method)
		}
	}))
	defer server.Close()
	store, err := open("s3://bucket/a?region=eu-west-1", environment(server.URL))
	if err != nil {
		t.Fatal(err)
	}
	err = operations["Put in parts"](ctx, store)
	if !errors.Is(err, context.Canceled) || !aborted.Load() {
		t.Errorf("error %v, upload aborted: %v; want the cancellation and an attempt to abort", err, aborted.Load())
	}
}

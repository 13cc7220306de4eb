package s3_test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/s3"
)

// environment has static credentials and an explicit endpoint, so that the client contacts nothing else.
func environment(endpoint string) map[string]string {
	return map[string]string{"AWS_ENDPOINT_URL": endpoint, "AWS_REGION": "test", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "hunter2"}
}

func open(location string, env map[string]string) (*s3.Store, error) {
	return s3.Open(location, func(name string) string { return env[name] })
}

func TestBadURLsAreRejectedWithoutQuotingThem(t *testing.T) {
	env := environment("http://127.0.0.1:1")
	for _, location := range []string{
		"s3://", "s3:///prefix", "s3://id:hunter2@bucket/p", "s3://id:hunter2/x@bucket/p", "s3://id:12/hunter2@bucket/p", "http://bucket/hunter2",
		"s3://bucket/p?secret=hunter2", "s3://bucket/p?credentials=hunter2", "s3://bucket/p?hunter2;",
		"s3://bucket/p?endpoint=http://id:hunter2@127.0.0.1:1", "s3://bucket/p?endpoint=127.0.0.1:1", "s3://bucket/p?endpoint=http://127.0.0.1:1/hunter2",
	} {
		if _, err := open(location, env); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", location, err)
		}
	}
}

// The nightly tests use a real server.
func TestListFollowsPagesAndReportsAMissingBucket(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const object = "<Contents><Key>%s</Key><Size>7</Size></Contents>"
		switch query := r.URL.Query(); {
		case r.URL.Path != "/bucket/" || query.Get("prefix") != "a/b/" || !strings.Contains(r.Header.Get("Authorization"), "Credential=id/"):
			http.Error(w, "<Error><Code>NoSuchBucket</Code></Error>", http.StatusNotFound)
		case query.Get("continuation-token") == "":
			fmt.Fprintf(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>"+object+object+"</ListBucketResult>", "a/b/", "a/b/one")
		default:
			fmt.Fprintf(w, "<ListBucketResult>"+object+"<CommonPrefixes><Prefix>a/b/c/</Prefix></CommonPrefixes></ListBucketResult>", "a/b/two")
		}
	}))
	defer server.Close()
	list := func(location string) ([]backup.Object, error) {
		store, err := open(location, environment(server.URL))
		if err != nil {
			t.Fatal(err)
		}
		return store.List(t.Context())
	}
	if objects, err := list("s3://bucket/a/b/"); err != nil || fmt.Sprint(objects) != "[{one 7} {two 7}]" {
		t.Errorf("listed %v, %v", objects, err)
	}
	if _, err := list("s3://missing/a/b"); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing bucket: %v", err)
	}
}

// A secret that was made from a file usually ends with a line ending.
func TestOpenIgnoresLineEndingsInTheEnvironment(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=id/") || r.Header.Get("X-Amz-Security-Token") != "token" {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}))
	defer server.Close()
	for _, ending := range []string{"\n", "\r\n"} {
		env := environment(server.URL)
		env["AWS_SESSION_TOKEN"] = "token"
		for name := range env {
			env[name] += ending
		}
		store, err := open("s3://bucket", env)
		if err == nil {
			_, err = store.List(t.Context())
		}
		if err != nil {
			t.Errorf("%q: %v", ending, err)
		}
		env["AWS_SECRET_ACCESS_KEY"] = ending
		if _, err := open("s3://bucket", env); err == nil || !strings.Contains(err.Error(), "no S3 credentials") {
			t.Errorf("the secret %q: %v", ending, err)
		}
	}
}

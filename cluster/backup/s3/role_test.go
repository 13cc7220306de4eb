package s3_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster/backup/s3"
)

// openWithRole returns a store whose server and credentials endpoint are mocks, and the host of that endpoint.
func openWithRole(t *testing.T, endpoint, bucket http.HandlerFunc, parameters ...string) (*s3.Store, string) {
	credentials, server := httptest.NewServer(endpoint), httptest.NewServer(bucket)
	t.Cleanup(credentials.Close)
	t.Cleanup(server.Close)
	// The full URI replaces the instance's endpoint. The next two variables would take precedence over it.
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", credentials.URL+"/hunter2")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "")
	store, err := open(strings.Join(append([]string{"s3://bucket/a?credentials=role"}, parameters...), "&"), map[string]string{"AWS_ENDPOINT_URL": server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return store, credentials.Listener.Addr().String()
}

// operations has a call of each method that sends requests.
var operations = map[string]func(context.Context, *s3.Store) error{
	"Put": func(ctx context.Context, s *s3.Store) error { return s.Put(ctx, "x", strings.NewReader("x")) },
	"Put in parts": func(ctx context.Context, s *s3.Store) error {
		return s.Put(ctx, "x", strings.NewReader(strings.Repeat("x", 128<<10)))
	},
	"Get":    func(ctx context.Context, s *s3.Store) error { _, err := s.Get(ctx, "x"); return err },
	"List":   func(ctx context.Context, s *s3.Store) error { _, err := s.List(ctx); return err },
	"Browse": func(ctx context.Context, s *s3.Store) error { _, err := s.Browse(ctx, "."); return err },
	"Delete": func(ctx context.Context, s *s3.Store) error { return s.Delete(ctx, "x") },
}

func unexpected(t *testing.T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusForbidden)
	}
}

func grant(w http.ResponseWriter, key string, lifetime time.Duration) {
	fmt.Fprintf(w, `{"AccessKeyId": %q, "SecretAccessKey": "secret", "Expiration": %q}`, key, time.Now().Add(lifetime).Format(time.RFC3339))
}

func TestFailureOfTheCredentialsEndpointIsNotBlamedOnTheStore(t *testing.T) {
	for reason, endpoint := range map[string]http.HandlerFunc{
		"403 Forbidden":                  func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"404 Not Found":                  http.NotFound,
		"invalid character":              func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
		"the response has no access key": func(w http.ResponseWriter, _ *http.Request) { grant(w, "", time.Hour) },
		"":                               func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		store, host := openWithRole(t, endpoint, unexpected(t))
		want := "cannot get the credentials of the IAM role from the credentials endpoint " + host + ": " + reason
		for name, operation := range operations {
			err := operation(t.Context(), store)
			if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v, want %q", name, err, want)
			}
		}
	}
}

func TestMissingTokenFileIsNotAMissingObject(t *testing.T) {
	store, _ := openWithRole(t, unexpected(t), unexpected(t))
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", filepath.Join(t.TempDir(), "token"))
	_, err := store.Browse(t.Context(), "..")
	if err == nil || errors.Is(err, fs.ErrNotExist) || !strings.HasPrefix(err.Error(), "cannot get the credentials of the IAM role: ") {
		t.Errorf("got %v", err)
	}
}

func TestCancellationEndsTheWaitForCredentials(t *testing.T) {
	// With a known region, the client retrieves credentials on a goroutine of its own.
	for _, test := range []struct {
		region      string
		sendsHeader bool
	}{{"", false}, {"", true}, {"eu-west-1", false}, {"eu-west-1", true}} {
		arrived := make(chan struct{})
		store, _ := openWithRole(t, func(w http.ResponseWriter, r *http.Request) {
			if test.sendsHeader {
				w.(http.Flusher).Flush()
			}
			arrived <- struct{}{}
			select {
			case <-r.Context().Done():
			case <-time.After(10 * time.Second):
				t.Error("the request for credentials outlasts its operation")
			}
		}, unexpected(t), "region="+test.region)
		// The operations wait together, and each one must end while the later ones still wait.
		var ends []func()
		for name, operation := range operations {
			ctx, cancel := context.WithCancel(t.Context())
			result := make(chan error, 1)
			go func() { result <- operation(ctx, store) }()
			<-arrived
			ends = append(ends, func() {
				cancel()
				if err := <-result; !errors.Is(err, context.Canceled) {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		for _, end := range ends {
			end()
		}
	}
}

func TestCredentialsAndRegionAreReusedUntilTheyExpire(t *testing.T) {
	var grants, lookups atomic.Int32
	store, _ := openWithRole(t, func(w http.ResponseWriter, _ *http.Request) {
		switch grants.Add(1) {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			grant(w, "expired", -time.Hour)
		default:
			grant(w, "current", time.Hour)
		}
	}, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("location"):
			lookups.Add(1)
			_, _ = io.WriteString(w, "<LocationConstraint>west</LocationConstraint>")
		case strings.Contains(r.Header.Get("Authorization"), "Credential=current/"):
			bucketWith("a/x")(w, r)
		default:
			unexpected(t)(w, r)
		}
	})
	for i := range 4 {
		ctx, cancel := context.WithCancel(t.Context())
		objects, err := store.List(ctx)
		cancel()
		if first := i == 0; first != (err != nil) || !first && len(objects) != 1 {
			t.Errorf("listing %d: %v, %v", i, objects, err)
		}
	}
	if grants.Load() != 3 || lookups.Load() != 1 {
		t.Errorf("%d requests for credentials and %d for the region, want 3 and 1", grants.Load(), lookups.Load())
	}
}

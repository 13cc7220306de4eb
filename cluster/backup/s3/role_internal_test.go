package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// mockEndpoint serves requests in memory, so that it works in virtual time and dials nothing.
type mockEndpoint http.HandlerFunc

func (m mockEndpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	m(response, r)
	if err := context.Cause(r.Context()); err != nil {
		return nil, err
	}
	return response.Result(), nil
}

// retrieveFrom gets credentials from endpoint: as a pod if tokenFile is not empty, and otherwise as an instance.
func retrieveFrom(t *testing.T, tokenFile string, endpoint mockEndpoint) (credentials.Value, error) {
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", tokenFile)
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "")
	provider := roleProvider{iam: credentials.IAM{Endpoint: "http://127.0.0.1"}}
	return provider.RetrieveWithCredContext(&credentials.CredContext{Client: &http.Client{Transport: endpoint}, Context: t.Context()})
}

func TestCredentialsEndpointThatHangsIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := retrieveFrom(t, "", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		const want = "credentials endpoint 127.0.0.1: no complete response within 1m30s"
		if err == nil || !strings.HasSuffix(err.Error(), want) || time.Since(began) != credentialsTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// The transport waits a minute for a response, and an endpoint that needs most of it still works.
func TestSlowCredentialsEndpointIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value, err := retrieveFrom(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == credentials.DefaultIAMSecurityCredsPath+"backups" {
				time.Sleep(59 * time.Second)
				fmt.Fprint(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret"}`)
			} else {
				fmt.Fprint(w, "backups") // the session token and the role's name
			}
		})
		if err != nil || value.AccessKeyID != "id" {
			t.Errorf("key %q, %v", value.AccessKeyID, err)
		}
	})
}

// In a container, the response with an instance's session token is often dropped for its hop limit.
func TestInstanceWithoutASessionTokenGetsCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value, err := retrieveFrom(t, "", func(w http.ResponseWriter, r *http.Request) {
			switch r.URL.Path {
			case credentials.TokenPath:
				<-r.Context().Done()
			case credentials.DefaultIAMSecurityCredsPath:
				fmt.Fprint(w, "backups")
			default:
				fmt.Fprint(w, `{"Code": "Success", "AccessKeyId": "id", "SecretAccessKey": "secret"}`)
			}
		})
		if err != nil || value.AccessKeyID != "id" {
			t.Errorf("key %q, %v", value.AccessKeyID, err)
		}
	})
}

func TestRefusalOfAPodsTokenHasItsStatusAndReason(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := retrieveFrom(t, token, func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "<Error><Code>AccessDenied</Code><Message>not authorized</Message></Error>", http.StatusForbidden)
	})
	if err == nil || !strings.HasSuffix(err.Error(), "credentials endpoint 127.0.0.1: 403 Forbidden: not authorized") {
		t.Errorf("got %v", err)
	}
}

// Unlike the error for a container's token file, this one matches fs.ErrNotExist in minio-go.
func TestMissingTokenFileOfAPodIsNotAMissingObject(t *testing.T) {
	_, err := retrieveFrom(t, filepath.Join(t.TempDir(), "token"), func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("unexpected request: %s", r.URL)
	})
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}

// storeWithRole returns a store with a known region, whose credentials endpoint and server are mocks in memory.
func storeWithRole(t *testing.T, endpoint, bucket http.HandlerFunc) *Store {
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://127.0.0.1/credentials")
	t.Setenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", "")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "")
	t.Setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "")
	routes := http.NewServeMux()
	routes.Handle("/credentials", endpoint)
	routes.Handle("/bucket/", bucket)
	connect := func(keys *credentials.Credentials) (*minio.Client, error) {
		return minio.New("127.0.0.1", &minio.Options{Transport: mockEndpoint(routes.ServeHTTP), Creds: keys, Region: "test"})
	}
	return &Store{role: &roleClients{connect: connect}, bucket: "bucket"}
}

// The next operation on the same client would wait for the canceled retrieval, and could get its error.
func TestClientOfACanceledOperationIsNotReused(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var retrievals atomic.Int32
	store := storeWithRole(t, func(w http.ResponseWriter, _ *http.Request) {
		first := retrievals.Add(1) == 1
		if first {
			cancel()
			<-t.Context().Done() // this retrieval is slow to notice the cancellation
			return
		}
		fmt.Fprint(w, `{"AccessKeyId": "id", "SecretAccessKey": "secret", "Expiration": "2999-01-01T00:00:00Z"}`)
	}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	err := store.Delete(ctx, "x")
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("the canceled operation returns %v", err)
	}

	// A cancellation after an operation has returned, as by a backup.Archive, does not discard the client.
	for range 2 {
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error, 1)
		go func() { result <- store.Delete(ctx, "x") }()
		select {
		case err = <-result:
		case <-time.After(10 * time.Second): // not in virtual time, because the wait would be for a mutex
			err = errors.New("it waits for the retrieval of the canceled operation")
		}
		cancel()
		if err != nil {
			t.Fatalf("a later operation: %v", err)
		}
	}
	count := retrievals.Load()
	if count != 2 {
		t.Errorf("%d retrievals of credentials, want 2", count)
	}
}

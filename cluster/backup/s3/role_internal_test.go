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
	"testing"
	"testing/synctest"
	"time"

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

package web_test

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

const gibibyte = 1 << 30

// endlessBody costs no time to read, because it leaves the buffer as it is.
type endlessBody struct{}

func (endlessBody) Read(p []byte) (int, error) { return len(p), nil }

// scriptedBackups is a node with its own ReadBackup.
type scriptedBackups struct {
	web.Backend
	read func(io.Reader) error
}

func (n scriptedBackups) ReadBackup(r io.Reader) (cluster.Backup, error) {
	return cluster.Backup{Tree: tree.New()}, n.read(r)
}

// postRestore sends a body with the given Content-Length, which is -1 if it is unknown.
func postRestore(node web.Backend, body io.Reader, length int64) *httptest.ResponseRecorder {
	response, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/restore", body)
	request.ContentLength = length
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, request)
	return response
}

func TestRestoreReadsABackupOfMoreThanAGibibyte(t *testing.T) {
	const size = gibibyte + 1
	for _, length := range []int64{size, -1} {
		var read int64
		node := scriptedBackups{newFakeNode(), func(r io.Reader) (err error) {
			read, err = io.Copy(io.Discard, r)
			return err
		}}
		if response := postRestore(node, io.LimitReader(endlessBody{}, size), length); response.Code != http.StatusOK || read != size {
			t.Errorf("length %d: read %d bytes, status %d: %s", length, read, response.Code, response.Body)
		}
	}
}

func TestLengthOfABackupIsNotLimited(t *testing.T) {
	var backup bytes.Buffer
	if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	onReal(t, func(t *testing.T, node web.Backend) {
		for _, length := range []int64{gibibyte + 1, math.MaxInt64} {
			response := postRestore(node, bytes.NewReader(backup.Bytes()), length)
			if response.Code != http.StatusOK {
				t.Errorf("length %d: status %d: %s", length, response.Code, response.Body)
			}
		}
	})
}

// A client sees the rejection only if the node reads the rest of the body, but an endless body must not block later restores.
func TestBackupBeyondTheMemoryLimitIsDrainedUnlessItIsEndless(t *testing.T) {
	node := scriptedBackups{newFakeNode(), func(io.Reader) error { return cluster.ErrQuota }}
	body := &io.LimitedReader{R: endlessBody{}, N: 2 * gibibyte}
	if response := postRestore(node, body, body.N); response.Code != http.StatusInsufficientStorage || body.N != 0 {
		t.Errorf("%d bytes unread, status %d: %s", body.N, response.Code, response.Body)
	}
	if response := postRestore(node, endlessBody{}, -1); response.Code != http.StatusInsufficientStorage {
		t.Errorf("endless body: status %d: %s", response.Code, response.Body)
	}
}

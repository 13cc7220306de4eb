package web_test

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// endlessBody costs no time to read, because it leaves the buffer as it is.
type endlessBody struct{}

func (endlessBody) Read(p []byte) (int, error) { return len(p), nil }

// scriptedBackups is a node with its own ReadBackup.
type scriptedBackups struct {
	web.Node
	read func(io.Reader) error
}

func (n scriptedBackups) ReadBackup(r io.Reader) (cluster.Backup, error) {
	return cluster.Backup{Tree: tree.New()}, n.read(r)
}

// postRestore sends a body with the given Content-Length, which is -1 if it is unknown.
func postRestore(node web.Node, body io.Reader, length int64) *httptest.ResponseRecorder {
	response, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/restore", body)
	request.ContentLength = length
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, request)
	return response
}

func TestRestoreReadsABackupOfMoreThanAGibibyte(t *testing.T) {
	const size = web.MaxBackupBytes + 1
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

func TestOnlyAWrapperWithoutReadBackupLimitsTheLengthOfABackup(t *testing.T) {
	var backup bytes.Buffer
	if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	onReal(t, func(t *testing.T, node web.Node) {
		wrapper := struct{ web.Node }{node}
		for _, c := range []struct {
			node   web.Node
			length int64
			status int
			says   string
		}{
			{node, web.MaxBackupBytes + 1, http.StatusOK, "revision"},
			{node, math.MaxInt64, http.StatusOK, "revision"},
			{wrapper, web.MaxBackupBytes, http.StatusOK, "revision"},
			{wrapper, web.MaxBackupBytes + 1, http.StatusRequestEntityTooLarge, "lacks the method ReadBackup"},
		} {
			response := postRestore(c.node, bytes.NewReader(backup.Bytes()), c.length)
			if response.Code != c.status || !strings.Contains(response.Body.String(), c.says) {
				t.Errorf("%T, length %d: status %d, want %d: %s", c.node, c.length, response.Code, c.status, response.Body)
			}
		}
	})
}

// A client sees the rejection only if the node reads the rest of the body, but an endless body must not block later restores.
func TestBackupBeyondTheMemoryLimitIsDrainedUnlessItIsEndless(t *testing.T) {
	node := scriptedBackups{newFakeNode(), func(io.Reader) error { return cluster.ErrQuota }}
	body := &io.LimitedReader{R: endlessBody{}, N: 2 * web.MaxBackupBytes}
	if response := postRestore(node, body, body.N); response.Code != http.StatusInsufficientStorage || body.N != 0 {
		t.Errorf("%d bytes unread, status %d: %s", body.N, response.Code, response.Body)
	}
	if response := postRestore(node, endlessBody{}, -1); response.Code != http.StatusInsufficientStorage {
		t.Errorf("endless body: status %d: %s", response.Code, response.Body)
	}
}

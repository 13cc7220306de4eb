package web_test

import (
	"bufio"
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// endlessRestore reports progress once, and then waits for the client to leave.
type endlessRestore struct{ *fakeNode }

func (endlessRestore) Restore(ctx context.Context, _ cluster.Backup, progress func(arrived, total int64), _ ...cluster.Condition) (uint64, error) {
	progress(3, 3)
	<-ctx.Done()
	return 0, ctx.Err()
}

func TestRestoreProgressArrivesEvenIfTheWriterCannotFlush(t *testing.T) {
	handler := web.Handler(endlessRestore{newFakeNode()}, web.Config{Authorize: policy.Everyone})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
	}))
	defer server.Close()
	var backup bytes.Buffer
	if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/v1/restore?progress=1s&timeout=1m", &backup)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", "application/json, text/event-stream;q=0.5")
	response, err := server.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if line, err := bufio.NewReader(response.Body).ReadString('\n'); line != "event: progress\n" {
		t.Errorf("the response starts with %q, error %v", line, err)
	}
}

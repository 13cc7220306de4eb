package web_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestABackupOverHTTPIsRestoredOverHTTP(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		response := exchange{request: "GET /v1/backup?read=linearizable"}.perform(t, handler)
		data, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK || response.Header.Get("Content-Type") != "application/octet-stream" {
			t.Fatalf("status %d, %v, with error %v", response.StatusCode, response.Header, err)
		}
		want, err := cluster.ReadBackup(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		restore := "POST /v1/restore?"
		exchange{name: "not empty", request: restore + "empty=true " + string(data), status: http.StatusPreconditionFailed, code: "conflict"}.check(t, handler)
		exchange{name: "damaged", request: restore + " " + string(data[:len(data)-1]), status: http.StatusBadRequest, code: "invalid"}.check(t, handler)
		exchange{request: "PUT /v1/state/ {\"later\":1}"}.perform(t, handler)
		exchange{name: "stale", request: restore + " " + string(data), header: http.Header{"If-Match": {"1"}}, status: http.StatusPreconditionFailed, code: "conflict"}.check(t, handler)
		done := exchange{request: restore + " " + string(data)}.perform(t, handler)
		if body := readAll(t, done.Body); done.StatusCode != http.StatusOK {
			t.Fatalf("status %d: %s", done.StatusCode, body)
		}
		got, err := node.Read(t.Context())
		if err != nil || !got.Root().Value().Equal(want.Tree.Root().Value()) {
			t.Errorf("restored %v with error %v, want %v", got.Root().Value(), err, want.Tree.Root().Value())
		}
	})
}

func TestRestoreReportsProgress(t *testing.T) {
	server := httptest.NewServer(web.Handler(newFakeNode(), web.Config{Authorize: policy.Everyone}))
	defer server.Close()
	var progress []string
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(code int, header textproto.MIMEHeader) error {
			progress = append(progress, header.Get("Gstate-Progress"))
			return nil
		},
	})
	for parameters, want := range map[string][]string{"": nil, "?progress=1h": {"bytes 3/3"}} {
		progress = nil
		var backup bytes.Buffer
		if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
			t.Fatal(err)
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, server.URL+"/v1/restore"+parameters, &backup)
		if err != nil {
			t.Fatal(err)
		}
		response, err := server.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body := readAll(t, response.Body)
		if response.StatusCode != http.StatusOK || response.Header.Get("Gstate-Progress") != "" || !slices.Equal(progress, want) {
			t.Errorf("%q: progress %q, status %d: %s", parameters, progress, response.StatusCode, body)
		}
	}
}

// brokenBackup fails after it has written something.
type brokenBackup struct{ *fakeNode }

func (brokenBackup) Backup(_ context.Context, w io.Writer) (cluster.Backup, error) {
	_, _ = w.Write(make([]byte, 1<<16))
	return cluster.Backup{}, errors.New("broken")
}

// A client must not mistake a truncated backup for a complete one.
func TestABackupThatFailsBreaksTheConnection(t *testing.T) {
	server := httptest.NewServer(web.Handler(brokenBackup{newFakeNode()}, web.Config{Authorize: policy.Everyone}))
	defer server.Close()
	response, err := server.Client().Get(server.URL + "/v1/backup")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if n, err := io.Copy(io.Discard, response.Body); err == nil {
		t.Errorf("%d bytes arrived as if they were all", n)
	}
}

// slowRestore reports progress every second for a minute.
type slowRestore struct{ *fakeNode }

func (slowRestore) Restore(ctx context.Context, _ cluster.Backup, progress func(arrived, total int64), _ ...cluster.Condition) (uint64, error) {
	for second := range int64(60) {
		time.Sleep(time.Second)
		progress(second, 60)
	}
	return 1, ctx.Err()
}

func TestRestoreThatMakesProgressOutlastsItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var backup bytes.Buffer
		if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
			t.Fatal(err)
		}
		client := serve(t, &http.Server{Handler: web.Handler(slowRestore{newFakeNode()}, web.Config{Authorize: policy.Everyone})})
		response, err := client.Post("http://server/v1/restore?timeout=5s", "application/octet-stream", &backup)
		if err != nil {
			t.Fatal(err)
		}
		if body := readAll(t, response.Body); response.StatusCode != http.StatusOK {
			t.Errorf("status %d: %s", response.StatusCode, body)
		}
	})
}

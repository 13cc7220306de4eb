package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
)

func TestRestoreReadsProgressEvents(t *testing.T) {
	events := func(end string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", api.EventStreamType)
			_, _ = io.WriteString(w, "event: progress\ndata: {\"arrived\":2,\"total\":3}\n\n: padding\n\n"+end)
		}
	}
	for name, test := range map[string]struct {
		serve http.HandlerFunc
		want  error
	}{
		"a result event":   {events("data: {\"revision\":7}\n\n"), nil},
		"an error event":   {events("event: error\ndata: {\"code\":\"conflict\"}\n\n"), client.ErrConflict},
		"no last event":    {events(""), client.ErrOutcomeUnknown},
		"a partial result": {events("data: {\"revision\":7"), client.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(test.serve)
			defer server.Close()
			c, err := client.New(client.Config{Addresses: []string{server.URL}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			var progress [2]int64
			revision, err := c.Restore(t.Context(), strings.NewReader("abc"), 3, client.OnProgress(func(arrived, total int64) { progress = [2]int64{arrived, total} }))
			if !errors.Is(err, test.want) || err == nil && revision != 7 || progress != [2]int64{2, 3} {
				t.Errorf("revision %d, progress %v, error %v, want error %v", revision, progress, err, test.want)
			}
		})
	}
}

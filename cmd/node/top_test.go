package main

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

// top must also work if the node serves only the health poll.
func TestTopIsPrintedOnceWhereNoTerminalIs(t *testing.T) {
	node := script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/survey" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		io.Copy(w, bytes.NewReader([]byte(`{"members":[{"id":"a","voter":true,"role":"leader","term":2,"ready":true,"revision":3,"items":9},{"id":"b","error":"gone"}]}`)))
	})
	got := runProgram(t.Context(), "", "top", "--every", "100ms", "--addr", node.url)
	if got.code != cli.ExitOK || !strings.HasPrefix(got.stdout, "leader a, term 2, revision 3, 9 items\n\nMEMBER  ROLE") || strings.Count(got.stdout, "MEMBER") != 1 {
		t.Errorf("%+v", got)
	}
	runProgram(t.Context(), "", "top", "--addr", closedPortURL(t)).check(t, cli.ExitUnavailable, "", "is a node running at that address?")
}

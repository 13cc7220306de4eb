package commands_test

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// top must also work if the node serves only the health poll.
func TestTopIsPrintedOnceWhereNoTerminalIs(t *testing.T) {
	node := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/survey" {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		io.Copy(w, bytes.NewReader([]byte(`{"members":[{"id":"a","voter":true,"role":"leader","term":2,"ready":true,"revision":3,"items":9},{"id":"b","error":"gone"}]}`)))
	})
	got := clitest.Run(t.Context(), "", "top", "--every", "100ms", "--addr", node.URL)
	if got.Code != cli.ExitOK || !strings.HasPrefix(got.Stdout, "leader a, term 2, revision 3, 9 items\n\nMEMBER  ROLE") || strings.Count(got.Stdout, "MEMBER") != 1 {
		t.Errorf("%+v", got)
	}
	clitest.Run(t.Context(), "", "top", "--addr", clitest.ClosedPortURL(t)).Check(t, cli.ExitUnavailable, "", "is a node running at that address?")
}

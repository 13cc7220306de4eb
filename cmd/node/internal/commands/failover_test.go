package commands_test

import (
	"io"
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// withoutKeys starts a node of a release without idempotency keys, which rejects a repeated write.
func withoutKeys(t *testing.T, body string) *clitest.Scripted {
	return clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if !clitest.RejectsParameter(w, r, "retry-since") {
			io.WriteString(w, body)
		}
	})
}

func TestWatchWorksAgainstTheFirstRelease(t *testing.T) {
	old := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if !clitest.RejectsParameter(w, r, "require-leader") {
			io.WriteString(w, "data: {\"revision\":3,\"result\":1,\"exists\":true}\n\n")
		}
	})
	clitest.Run(t.Context(), "", "watch", "n", "--count", "1", "--addr", old.URL).Check(t, cli.ExitOK, "revision 3: 1\n", "")
	if asked := old.Requests(); len(asked) != 2 || asked[0].Query != "path=n&require-leader=true" {
		t.Errorf("requests %v", asked)
	}
}

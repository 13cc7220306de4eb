package commands_test

import (
	"io"
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/clitest"
)

// withoutKeys starts a node behind a proxy that drops idempotency keys, so that it rejects a repeated write.
func withoutKeys(t *testing.T, body string) *clitest.Scripted {
	return clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if !clitest.RejectsParameter(w, r, "retry-since") {
			io.WriteString(w, body)
		}
	})
}

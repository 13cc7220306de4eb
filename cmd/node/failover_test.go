package main

import (
	"io"
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

// rejectsParameter responds as the first release does if r has the parameter.
func rejectsParameter(w http.ResponseWriter, r *http.Request, name string) bool {
	if !r.URL.Query().Has(name) {
		return false
	}
	w.WriteHeader(http.StatusBadRequest)
	io.WriteString(w, `{"code":"invalid","detail":"invalid: parameter \"`+name+`\" is unknown here, known are [\"timeout\"]"}`)
	return true
}

// withoutKeys starts a node of a release without idempotency keys, which rejects a repeated write.
func withoutKeys(t *testing.T, body string) *scripted {
	return script(t, func(w http.ResponseWriter, r *http.Request) {
		if !rejectsParameter(w, r, "retry-since") {
			io.WriteString(w, body)
		}
	})
}

func TestWatchWorksAgainstTheFirstRelease(t *testing.T) {
	old := script(t, func(w http.ResponseWriter, r *http.Request) {
		if !rejectsParameter(w, r, "require-leader") {
			io.WriteString(w, "data: {\"revision\":3,\"result\":1,\"exists\":true}\n\n")
		}
	})
	runProgram(t.Context(), "", "watch", "n", "--count", "1", "--addr", old.url).check(t, cli.ExitOK, "revision 3: 1\n", "")
	if asked := old.requests(); len(asked) != 2 || asked[0].query != "path=n&require-leader=true" {
		t.Errorf("requests %v", asked)
	}
}

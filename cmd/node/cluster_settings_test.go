package main

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

func TestSettingsAreShownAndChanged(t *testing.T) {
	node := respondWith(t, http.StatusOK, `{"key_bytes":1024,"depth":64,"value_bytes":65536,"command_bytes":900,"operations":8,"sessions":70,"watches":200,"voters":5}`)
	runProgram(t.Context(), "", "settings", "--addr", node.url).check(t, cli.ExitOK, ""+
		"SETTING        VALUE\n"+
		"key-bytes      1024\n"+
		"depth          64\n"+
		"value-bytes    65536\n"+
		"command-bytes  900\n"+
		"operations     8\n"+
		"sessions       70\n"+
		"watches        200\n"+
		"voters         5\n", "")
	node = respondWith(t, http.StatusOK, `{"revision":18}`)
	runProgram(t.Context(), "", "settings", "--addr", node.url, "--value-bytes", "65536", "--command-bytes", "900", "--operations", "8", "--sessions", "70", "--voters", "5").check(t, cli.ExitOK, "revision 18\n", "")
	if got := node.only(t); got.method != http.MethodPut || got.path != "/v1/settings" || got.body != `{"command_bytes":900,"operations":8,"sessions":70,"value_bytes":65536,"voters":5}` {
		t.Errorf("the request is %+v", got)
	}
	runProgram(t.Context(), "", "settings", "--voters", "0").check(t, cli.ExitUsage, "", "--voters 0: want 1 or more")
}

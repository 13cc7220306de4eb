package commands_test

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestSettingsAreShownAndChanged(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusOK, `{"key_bytes":1024,"depth":64,"value_bytes":65536,"command_bytes":900,"operations":8,"sessions":70,"watches":200,"voters":5}`)
	clitest.Run(t.Context(), "", "settings", "--addr", node.URL).Check(t, cli.ExitOK, ""+
		"SETTING        VALUE\n"+
		"key-bytes      1024\n"+
		"depth          64\n"+
		"value-bytes    65536\n"+
		"command-bytes  900\n"+
		"operations     8\n"+
		"sessions       70\n"+
		"watches        200\n"+
		"voters         5\n", "")
	node = clitest.RespondWith(t, http.StatusOK, `{"revision":18}`)
	clitest.Run(t.Context(), "", "settings", "--addr", node.URL, "--value-bytes", "65536", "--command-bytes", "900", "--operations", "8", "--sessions", "70", "--voters", "5").Check(t, cli.ExitOK, "revision 18\n", "")
	if got := node.Only(t); got.Method != http.MethodPut || got.Path != "/v1/settings" || got.Body != `{"command_bytes":900,"operations":8,"sessions":70,"value_bytes":65536,"voters":5}` {
		t.Errorf("the request is %+v", got)
	}
	clitest.Run(t.Context(), "", "settings", "--voters", "0").Check(t, cli.ExitUsage, "", "--voters 0: want 1 or more")
}

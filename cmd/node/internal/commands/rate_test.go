package commands_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestOneTokenOfARateIsEnoughForAWriteAndItsWarnings(t *testing.T) {
	node, err := cluster.Open(t.Context(), cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	name := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(name, fmt.Appendf(nil, "ops: {token: '%v', may: {'': admin}, rate: 1/h, burst: 1}", policy.SumOf("ops")), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GSTATE_TOKEN", "ops")
	for i, c := range []struct{ command, warning string }{
		{"put a 1", ""},
		{"remove a", ""},
		{"quotas users --items 100 --bytes 5000", ""},
		{"quotas users --items 0 --bytes 0 --children 5", ""},
		{"quotas users --children 6", ""},
	} {
		file, err := policy.OpenFile(name, func(err error) { t.Error(err) }) // with full buckets
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(web.Handler(node, web.Config{Authorize: file.Authorize}))
		defer server.Close()
		args := append(strings.Fields(c.command), "--addr", server.URL)
		if got := clitest.Run(t.Context(), "", args...); got.Code != cli.ExitOK || !strings.Contains(got.Stderr, c.warning) || c.warning == "" && got.Stderr != "" {
			t.Errorf("step %d, %s: %+v", i, c.command, got)
		}
		if got := clitest.Run(t.Context(), "", args...); !strings.Contains(got.Stderr, "rate limit") {
			t.Errorf("step %d, repeated: %+v", i, got)
		}
	}
}

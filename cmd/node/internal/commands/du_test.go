package commands_test

import (
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestDuRanksByMemory(t *testing.T) {
	url := clitest.ServeStaticTree(t, `{"users": [`+strings.Repeat("0,", 99)+`0], "uploads": {"a\nb": "`+strings.Repeat("x", 90_000)+`"}}`)
	got := clitest.Fields(clitest.MustRun(t, "", "du", "-d", "2", "--limit", "2", "--addr", url))
	want := []string{
		"MEMORY SHARE ITEMS PATH", "119 KiB 100% 103 (root)", "99 KiB 83% 1 uploads", `99 KiB 83% 0 uploads."a\u000ab"`,
		"20 KiB 17% 100 users", "203 B 0% 0 users.10", "203 B 0% 0 users.11", "19 KiB 16% 0 (98 more)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %#v", got)
	}
	clitest.Run(t.Context(), "", "du", "missing", "--addr", url).Check(t, cli.ExitNotFound, "", "missing")
	clitest.Run(t.Context(), "", "du", "--depth", "-1", "--addr", url).Check(t, cli.ExitUsage, "", "--depth -1")
}

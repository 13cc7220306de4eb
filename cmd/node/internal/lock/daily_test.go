//go:build unix

package lock_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestAdviceForADailyJobLetsOnlyOneHostRunIt(t *testing.T) {
	advice := regexp.MustCompile(`(insert "runs\..*) && \./nightly\.sh`).FindStringSubmatch(clitest.MustRun(t, "", "lock", "--help"))
	manual, err := os.ReadFile("../../../../docs/cli.md")
	if advice == nil || err != nil || !strings.Contains(string(manual), advice[0]) {
		t.Fatalf("the help and the manual do not both have the advice %q: %v", advice, err)
	}
	words, err := exec.CommandContext(t.Context(), "sh", "-c", "echo "+advice[1]).Output()
	if err != nil || !regexp.MustCompile(`\.\d{4}-\d\d-\d\d `).Match(words) {
		t.Fatalf("the shell passes %q: %v", words, err)
	}
	args := append(strings.Fields(string(words)), "--addr", clitest.OpenNode(t).URL)
	clitest.MustRun(t, "", args...)
	clitest.Run(t.Context(), "", args...).Check(t, cli.ExitExists, "", "item exists")
}

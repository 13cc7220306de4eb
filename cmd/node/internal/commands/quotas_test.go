package commands_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestQuotasShowUsage(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusOK, `{"quotas":[`+
		`{"path":"","quota":{"items":0,"bytes":100,"children":0},"usage":{"items":3,"bytes":50,"children":1},"share":0.5},`+
		`{"path":"users","quota":{"items":2,"bytes":0,"children":0},"usage":{"items":2,"bytes":45,"children":2},"share":1}]}`)
	clitest.Run(t.Context(), "", "quotas", "--addr", node.URL).Check(t, cli.ExitOK, ""+
		"PATH   ITEMS  BYTES   CHILDREN  USED\n"+
		".      3      50/100  1         50%\n"+
		"users  2/2    45      2         100%\n", "")
}

func TestQuotasShowTheFullestMatches(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusOK, `{"quotas":[],"patterns":[{"pattern":"t.*","quota":{"items":4},"matches":5000,"fullest":[`+
		`{"path":"t.acme","quota":{"items":4},"usage":{"items":3,"bytes":50,"children":1},"share":0.75}]}]}`)
	clitest.Run(t.Context(), "", "quotas", "--addr", node.URL).Check(t, cli.ExitOK, ""+
		"PATH      ITEMS   BYTES  CHILDREN  USED\n"+
		"t.*       4 each  -      -         matches: 5000\n"+
		"  t.acme  3/4     50     1         75%\n", "")
}

func TestQuotaIsSetAndTakenAway(t *testing.T) {
	for _, test := range []struct {
		arguments []string
		body      string
	}{
		{[]string{"users", "--items", "7", "--children", "3"}, `{"children":3,"items":7,"path":"users"}`},
		{[]string{"", "--none"}, `{"path":""}`},
		{[]string{"t.*", "--items", "7"}, `{"items":7,"pattern":"t.*"}`},
		{[]string{`t."*"`, "--none"}, `{"path":"t.\"*\""}`},
	} {
		node := clitest.RespondWith(t, http.StatusOK, `{"revision":18}`)
		clitest.Run(t.Context(), "", append([]string{"quotas", "--addr", node.URL}, test.arguments...)...).Check(t, cli.ExitOK, "revision 18\n", "")
		requests := node.Requests()
		if got := requests[len(requests)-1]; got.Method != http.MethodPut || got.Path != "/v1/quotas" || got.Body != test.body {
			t.Errorf("the request is %+v", got)
		}
	}
	for _, arguments := range [][]string{{"users"}, {"--items", "7"}, {"users", "--none", "--items", "7"}, {"users", "more"}, {"t.**", "--none"}, {"t.a*", "--none"}} {
		clitest.Run(t.Context(), "", append([]string{"quotas"}, arguments...)...).Check(t, cli.ExitUsage, "", "PATH")
	}
}

func TestQuotasDropsNoLimitThatIsNotNamed(t *testing.T) {
	const listing = `{"revision":18,"quotas":[{"path":"users","quota":{"items":2,"bytes":5000,"children":0}}],"patterns":[{"pattern":"t.*","quota":{"bytes":9}}]}`
	for _, test := range []struct {
		arguments string
		status    int
		refusal   string
	}{
		{"users --items 7", http.StatusOK, "add --bytes 5000 to keep"},
		{"users --children 7", http.StatusOK, "add --items 2 --bytes 5000 to keep"},
		{"users --items 7 --bytes 5000", http.StatusOK, ""},
		{"users --items 7 --bytes 0", http.StatusOK, ""},
		{`"t".* --items 7`, http.StatusOK, "add --bytes 9 to keep"},
		{`t."*" --items 7`, http.StatusOK, ""},
		{"users --none", http.StatusOK, ""},
		{"other --items 7", http.StatusOK, ""},
		{"users --items 7", http.StatusForbidden, "reading the current quota"},
	} {
		node := clitest.RespondWith(t, test.status, listing)
		got := clitest.Run(t.Context(), "", slices.Concat([]string{"quotas", "--addr", node.URL}, strings.Fields(test.arguments))...)
		requests := node.Requests()
		wrote, allowed := requests[len(requests)-1].Method == http.MethodPut, test.refusal == ""
		if wrote != allowed || (got.Code == cli.ExitOK) != allowed || !strings.Contains(got.Stderr, test.refusal) {
			t.Errorf("quotas %s with status %d: wrote is %t, and the result is %+v", test.arguments, test.status, wrote, got)
		}
	}
}

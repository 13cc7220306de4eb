package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/testkit/tier"
)

// Each page must list the command's flags, and contain no text that roff would take for a request.
func TestEachCommandHasAManualPage(t *testing.T) {
	tier.Long(t)
	dir := filepath.Join(t.TempDir(), "man1")
	if got := runAs(t, "gstate", "man", dir); got.Code != cli.ExitOK || got.Stdout+got.Stderr != "" {
		t.Fatalf("%+v", got)
	}
	requests := strings.Fields(".TH .SH .PP .EX .EE .nh")
	for _, cmd := range cli.AllCommands(app.NewRootCommand("gstate")) {
		name := strings.ReplaceAll(cmd.CommandPath(), " ", "-")
		content, err := os.ReadFile(filepath.Join(dir, name+".1"))
		page := strings.ReplaceAll(string(content), `\-`, "-")
		if err != nil || !strings.Contains(page, "\n.SH NAME\n"+name+" - "+cmd.Short+"\n") {
			t.Errorf("%s: error %v, page\n%s", name, err, page)
		}
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if !flag.Hidden && !strings.Contains(page, "--"+flag.Name+`\fP`) {
				t.Errorf("%s does not have --%s", name, flag.Name)
			}
		})
		for _, request := range regexp.MustCompile(`(?m)^[.'].\w*`).FindAllString(page, -1) {
			if !slices.Contains(requests, request) {
				t.Errorf("%s has the request %s", name, request)
			}
		}
	}
	query, _ := os.ReadFile(filepath.Join(dir, "gstate-query.1"))
	for _, want := range []string{"users[match *.tags.**]", `{"_": SHAPE} each child, and {"_": "$key"}`} {
		if !strings.Contains(string(query), want) {
			t.Errorf("%s was read as Markdown in\n%s", want, query)
		}
	}
}

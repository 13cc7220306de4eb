package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// Each page must list the command's flags, and contain no text that roff would take for a request.
func TestEachCommandHasAManualPage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	if got := runAs(t, "gstate", "man", dir); got.code != exitOK || got.stdout+got.stderr != "" {
		t.Fatalf("%+v", got)
	}
	requests := strings.Fields(".TH .SH .B .BR .TP .PP .nf .fi .br")
	for _, cmd := range allCommands(newRootCommand("gstate")) {
		name := strings.ReplaceAll(cmd.CommandPath(), " ", "-")
		content, err := os.ReadFile(filepath.Join(dir, name+".1"))
		page := strings.ReplaceAll(string(content), `\-`, "-")
		if err != nil || !strings.Contains(page, "\n.SH NAME\n"+name+" - "+cmd.Short+"\n") {
			t.Errorf("%s: error %v, page\n%s", name, err, page)
		}
		cmd.Flags().VisitAll(func(flag *pflag.Flag) {
			if !strings.Contains(page, "--"+flag.Name+`\fR`) {
				t.Errorf("%s does not have --%s", name, flag.Name)
			}
		})
		for _, request := range regexp.MustCompile(`(?m)^[.'].\w*`).FindAllString(page, -1) {
			if !slices.Contains(requests, request) {
				t.Errorf("%s has the request %s", name, request)
			}
		}
	}
	for text, want := range map[string]string{`.a\b-…`: `\&.a\eb\-\[u2026]`, "'a.": `\&'a.`} {
		if got := roff(text); got != want {
			t.Errorf("%s is written as %s, want %s", text, got, want)
		}
	}
}

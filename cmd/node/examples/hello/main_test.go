package main

import (
	"log"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
)

func TestReadmeShowsThisProgram(t *testing.T) {
	source, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	readme, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, shown, _ := strings.Cut(string(readme), "```go\n")
	shown, _, _ = strings.Cut(shown, "```\n")
	unindented := strings.ReplaceAll(string(source), "\n\t", "\n")
	if !strings.Contains(unindented, "func run(ctx context.Context) error {\n"+shown+"return nil\n}\n") {
		t.Error("the first Go code in the README differs from the function run in main.go")
	}
}

func TestValueAppearsAndExpires(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	synctest.Test(t, func(*testing.T) { main() })
	if want := regexp.MustCompile(`^.* typing: anna\n.* the value has expired\n$`); !want.MatchString(logged.String()) {
		t.Errorf("the program logged %q, want a match of %q", &logged, want)
	}
}

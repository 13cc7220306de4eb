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
	_, program, _ := strings.Cut(string(source), "package main\n")
	if !strings.Contains(string(readme), "```go\npackage main\n"+program+"```\n") {
		t.Error("the program in the README differs from main.go")
	}
}

func TestSessionAppearsAndExpires(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	synctest.Test(t, func(*testing.T) { main() })
	if want := regexp.MustCompile(`^.* logged in: anna\n.* the session has expired\n$`); !want.MatchString(logged.String()) {
		t.Errorf("the program logged %q, want a match of %q", &logged, want)
	}
}

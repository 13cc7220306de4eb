package main

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// awkwardPath returns a path of two keys that are made of what needs quotes or escapes somewhere.
func awkwardPath(random *rand.Rand) (path tree.Path) {
	parts := []string{"a", "root", "-", "--", ".", "..", " ", "  ", `"`, `\`, `\u0041`, "/", "%2F", "*", "[0]", ":", "=", "@", "$key", "+", "?", "7",
		"é", "😀", "\n", "\t", "\x00", "\x1b", "\x7f", "\u0085", "\u009b", "\u00a0", "\u200b", "\u202e", "\u2028", "\u3000", "\ufeff", "\U000e0001"}
	for range 2 {
		var key string
		for range random.IntN(4) {
			key += parts[random.IntN(len(parts))]
		}
		path = append(path, key)
	}
	return path
}

func TestPrintedPathsAndRevisionsCanBePastedBack(t *testing.T) {
	tier.Long(t)
	node, dir := clitest.OpenNode(t), t.TempDir()
	t.Setenv("GSTATE_ADDR", node.URL)
	// printed returns the first group of pattern in a command's output.
	printed := func(pattern string, args ...string) string {
		t.Helper()
		r := clitest.Run(t.Context(), "", args...)
		match := regexp.MustCompile(pattern).FindStringSubmatch(r.Stdout + r.Stderr)
		if match == nil {
			t.Fatalf("%q prints %q and %q, want %s", args, r.Stdout, r.Stderr, pattern)
		}
		return match[1]
	}
	before, after := filepath.Join(dir, "before"), filepath.Join(dir, "after")
	clitest.MustRun(t, "", "backup", before)
	for seed := range tier.Pick(3, 100) {
		path := awkwardPath(rand.New(rand.NewPCG(uint64(seed), 0)))
		if seed == 0 {
			path = tree.Path{"-\u200b", ""}
		}
		missing := printed(`^node: get (.*): item not found`, "get", "--", path.String())
		if _, err := node.Set(t.Context(), path, 0); err != nil {
			t.Fatal(err)
		}
		top := printed(`(.*)\n`, "ls", printed(`^(\S+) \(`, "tree"))
		listed := printed(`(.*)\n`, "ls", top)
		revision := printed(`revision (\S+)\n`, "put", listed, "4711")
		clitest.MustRun(t, "", "backup", after)
		clitest.MustRun(t, "", "quotas", listed, "--items", "9")
		for command, text := range map[string]string{
			"ls":      listed,
			"tree":    printed(`(.*): 4711`, "tree", listed),
			"rows":    printed(`(?m)^└── (.*) \(1\)`, "tree") + "." + printed(`    └── (.*): 4711`, "tree"),
			"history": printed(`~ (.*): 0 -> 4711`, "history", top),
			"diff":    printed(`\+ (.*): 4711`, "diff", before, after),
			"quotas":  printed(`\n(.*?) +0/9`, "quotas"),
		} {
			if got := printed(`(.*)`, "get", text, "--rev", revision); got != "4711" {
				t.Errorf("seed %d: %s prints %q as %s, and get says %s", seed, command, []string(path), text, got)
			}
		}
		printed(`^(4711)`, "query", "1", "--path", missing, "--at-revision", printed(`revision (\d+)`, "history", listed))
		printed(`^(revision)`, "put", "dependent", "1", "--while", missing)
		clitest.MustRun(t, "", "quotas", listed, "--none")
		printed(`^(revision)`, "remove", top, "--if-unmodified", revision)
	}
}

func TestPathsInTheWebUICanBePastedIntoTheCLI(t *testing.T) {
	program, err := exec.LookPath("node")
	if err != nil {
		t.Skip("needs Node.js")
	}
	paths, random := []tree.Path{{}, {""}}, rand.New(rand.NewPCG(1, 0))
	for range 1000 {
		paths = append(paths, awkwardPath(random))
	}
	input, _ := json.Marshal(paths)
	command := exec.CommandContext(t.Context(), program, "--input-type=module")
	command.Stdin = strings.NewReader(fmt.Sprintf("%s\nfor (const path of %s) console.log(shownPath(path));", textOf(t, "../../cluster/web/page/files/text.js"), input))
	output, err := command.Output()
	lines := strings.Split(string(output), "\n")
	if err != nil || len(lines) != len(paths)+1 {
		t.Fatalf("%d lines, %v", len(lines), err)
	}
	for i, path := range paths {
		copied := strings.Join(strings.Fields(lines[i]), " ") // as from a browser
		if got, err := cli.ParsePath(copied); err != nil || !got.Equal(path) || copied == "" || copied[0] == '-' {
			t.Errorf("%q is shown as %s, which is %q, %v", []string(path), strconv.Quote(copied), []string(got), err)
		}
	}
}

func TestWebUIDoesNotGroupTheDigitsOfRevisions(t *testing.T) {
	const dir = "../../cluster/web/page/files"
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if found := matched(`(format\((?:\w+\.)?(?:revision|oldest|created|modified)\))`, textOf(t, filepath.Join(dir, file.Name()))); found != nil {
			t.Errorf("%s has %q", file.Name(), found)
		}
	}
}

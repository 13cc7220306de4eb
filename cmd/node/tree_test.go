package main

import (
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

// sampleTree is a tree with a value of every kind.
const sampleTree = `{"users": {"anna": {"age": 41, "tags": ["x", "y"]}, "a.b": null}, "none": {}, "empty": [], "boss": {"_": "$ref", "path": "users.anna"},
	"key": {"_": "$bytes", "base64": "AP8="}, "long": "0123456789012345678901234567890123456789012345678901234567890123456789", "evil\n\u001b": "\u001b[2J\n", "story": "STORY"}`

func TestTreeOutput(t *testing.T) {
	url := serveStaticTree(t, strings.Replace(sampleTree, "STORY", strings.Repeat("x", 2048), 1))
	tests := []struct{ name, args, want string }{
		{"all of it", "", `. (14)
├── boss -> users.anna
├── empty: []
├── "evil\u000a\u001b": "\u001b[2J\u000a"
├── key: (2 bytes)
├── long: "0123456789012345678901234567890123456789012345678901234567…
├── none: {}
├── story: (2.0 KiB of text)
└── users (6)
    ├── "a.b": null
    └── anna (4)
        ├── age: 41
        └── tags (2)
            ├── 0: "x"
            └── 1: "y"

14 items, revision 1
`},
		{"a part", "users.anna.tags", "users.anna.tags (2)\n├── 0: \"x\"\n└── 1: \"y\"\n\n2 items, revision 1\n"},
		{"a value", "users.anna.age", "users.anna.age: 41\n"},
		{"some levels", "users -L 1", "users (6)\n├── \"a.b\": null\n└── anna (4) …\n\n2 of 6 items, revision 1\n"},
		{"no level", "users -L 0", "users (6) …\n\n0 of 6 items, revision 1\n"},
		{"some children", "users --limit 1", "users (6)\n├── \"a.b\": null\n└── … 1 more\n\n1 of 6 items, revision 1\n"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			runProgram(t.Context(), "", append(strings.Fields("tree --addr "+url), strings.Fields(test.args)...)...).check(t, cli.ExitOK, test.want, "")
		})
	}
	runProgram(t.Context(), "", "tree", "users.carl", "--addr", url).check(t, cli.ExitNotFound, "", "not found")
}

// All 60 x 40 items must be shown, although they do not fit in one response.
func TestTreeFetchesBeyondOneResponse(t *testing.T) {
	forty := "[" + strings.Repeat("0,", 39) + "0]"
	url := serveStaticTree(t, `{"many": [`+strings.Repeat(forty+",", 59)+forty+`]}`)
	got := runProgram(t.Context(), "", "tree", "--limit", "60", "--addr", url)
	if leaves := strings.Count(got.stdout, ": 0\n"); leaves != 2400 || !strings.HasSuffix(got.stdout, "\n2461 items, revision 1\n") {
		t.Errorf("status %d, %d leaves, stderr %s", got.code, leaves, got.stderr)
	}
}

func TestTreeFitsATerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	code, told := terminalRun(t, "never", "tree", "users", "--addr", serveStaticTree(t, sampleTree))
	if code != cli.ExitOK || !strings.HasPrefix(told, "\x1b[1musers (6)\x1b[m\r\n├── ") || !strings.HasSuffix(told, "\x1b[2m6 items, revision 1\x1b[m\r\n") {
		t.Errorf("exit status %d, the terminal was told %q", code, told)
	}
}

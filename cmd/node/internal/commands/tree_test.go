package commands_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// sampleTree is a tree with a value of every kind.
const sampleTree = `{"users": {"anna": {"age": 41, "tags": ["x", "y"]}, "a.b": null}, "none": {}, "empty": [], "boss": {"_": "$ref", "path": "users.anna"},
	"key": {"_": "$bytes", "base64": "AP8="}, "long": "0123456789012345678901234567890123456789012345678901234567890123456789", "evil\n\u001b": "\u001b[2J\n", "story": "STORY"}`

func TestTreeOutput(t *testing.T) {
	url := clitest.ServeStaticTree(t, strings.Replace(sampleTree, "STORY", strings.Repeat("x", 2048), 1))
	tests := []struct{ name, args, want string }{
		{"all of it", "", `. (14)
├── boss -> users.anna
├── empty: []
├── "evil\u000a\u001b": "\u001b[2J\u000a"
├── key: (2 B)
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
			clitest.Run(t.Context(), "", append(strings.Fields("tree --addr "+url), strings.Fields(test.args)...)...).Check(t, cli.ExitOK, test.want, "")
		})
	}
	clitest.Run(t.Context(), "", "tree", "users.carl", "--addr", url).Check(t, cli.ExitNotFound, "", "not found")
}

// All 60 x 40 items must be shown, although they do not fit in one response.
func TestTreeFetchesBeyondOneResponse(t *testing.T) {
	forty := "[" + strings.Repeat("0,", 39) + "0]"
	url := clitest.ServeStaticTree(t, `{"many": [`+strings.Repeat(forty+",", 59)+forty+`]}`)
	got := clitest.Run(t.Context(), "", "tree", "--limit", "60", "--addr", url)
	if leaves := strings.Count(got.Stdout, ": 0\n"); leaves != 2400 || !strings.HasSuffix(got.Stdout, "\n2461 items, revision 1\n") {
		t.Errorf("status %d, %d leaves, stderr %s", got.Code, leaves, got.Stderr)
	}
}

func TestTreeAndListMarkTemporaryItems(t *testing.T) {
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	for _, args := range []string{"a.own 1 --ephemeral 1h", "a.kept 1 --while a.own", "a.both 1 --ephemeral 1h --while a.own", "a.again 1 --ephemeral 1h"} {
		clitest.MustRun(t, "", strings.Fields("put "+args)...)
	}
	clitest.MustRun(t, "", "remove", "a.again")
	clitest.MustRun(t, "", "put", "a.again", "1")
	const want = "a (4)\n├── again: 1\n├── both [ephemeral] [keep-while]: 1\n├── kept [keep-while]: 1\n└── own [ephemeral]: 1\n\n4 items, revision 6\n"
	clitest.Run(t.Context(), "", "tree", "a").Check(t, cli.ExitOK, want, "")
	clitest.Run(t.Context(), "", "tree", "a.own", "--rev", "6").Check(t, cli.ExitOK, "a.own: 1\n", "")
	clitest.Run(t.Context(), "", "ls", "a.kept", "--json").Check(t, cli.ExitOK, `{"revision":6,"exists":true,"item":{"path":"a.kept","key":"kept",`+
		`"kind":"int","length":0,"items":0,"memory":205,"value":1,"created":2,"modified":2,"version":1,"dependent":true},"offset":0,"children":[]}`+"\n", "")
}

func TestListAsJSONHasEveryPageInOneObject(t *testing.T) {
	url := clitest.ServeStaticTree(t, `{"many": [`+strings.Repeat("0,", 2499)+`0]}`)
	var got api.Listing
	if err := json.Unmarshal([]byte(clitest.MustRun(t, "", "ls", "many", "--json", "--addr", url)), &got); err != nil || len(got.Children) != 2500 {
		t.Fatalf("%d children, %v", len(got.Children), err)
	}
	for i, child := range got.Children {
		if child.Path != fmt.Sprint("many.", i) {
			t.Fatalf("child %d has the path %q", i, child.Path)
		}
	}
	clitest.Run(t.Context(), "", "ls", "none", "--json", "--addr", url).Check(t, cli.ExitNotFound, "", "not")
}

func TestTreeFitsATerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	code, output := terminalRun(t, "never", "tree", "users", "--addr", clitest.ServeStaticTree(t, sampleTree))
	if code != cli.ExitOK || !strings.HasPrefix(output, "\x1b[1musers (6)\x1b[m\r\n├── ") || !strings.HasSuffix(output, "\x1b[2m6 items, revision 1\x1b[m\r\n") {
		t.Errorf("exit status %d, the terminal received %q", code, output)
	}
}

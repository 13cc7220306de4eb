package commands_test

import (
	"bytes"
	"crypto/rand"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRawFileIsReadBackUnchanged(t *testing.T) {
	tier.Long(t)
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	var everyByte []byte
	for b := range 256 {
		everyByte = append(everyByte, byte(b))
	}
	for _, file := range []struct {
		name, content string
		kind          tree.Kind
	}{
		{"text", "listen: 80\n\tname: \"é\" <&>\\\n", tree.String},
		{"no final newline", "a", tree.String},
		{"CRLF", "a\r\nb\r\n\r\n", tree.String},
		{"empty", "", tree.String},
		{"blank", " \n", tree.String},
		{"JSON", `{"_": "$bytes", "base64": "aGk="}`, tree.String},
		{"null", "null", tree.String},
		{"control characters", "\x1b[1m\u009b\u0085\u2028\ufffd", tree.String},
		{"UTF-8 with a byte order mark", "\ufeffa\n", tree.String},
		{"only a byte order mark", "\ufeff", tree.String},
		{"UTF-16 with a byte order mark", "\xff\xfea\x00\n\x00", tree.Bytes},
		{"UTF-16 without one", "a\x00\n\x00", tree.Bytes},
		{"Latin-1", "caf\xe9", tree.Bytes},
		{"binary", string(everyByte) + "\xc2\x9b\xc2", tree.Bytes},
	} {
		for _, input := range []struct{ stdin, arg string }{{file.content, "-"}, {"", "@" + clitest.File(t, "file", file.content)}} {
			clitest.MustRun(t, "", "put", "file", `{"former": 1}`)
			clitest.MustRun(t, input.stdin, "put", "file", input.arg, "--raw")
			if got := clitest.MustRun(t, "", "get", "file", "--raw"); got != file.content {
				t.Errorf("%s from %s: got %q, want %q", file.name, input.arg, got, file.content)
			}
		}
		value, err := tree.ParseJSON([]byte(clitest.MustRun(t, "", "get", "file")))
		if err != nil || value.Kind() != file.kind {
			t.Errorf("%s is stored as %v, want %v: %v", file.name, value.Kind(), file.kind, err)
		}
	}
}

func TestRawFileMayHaveTheSizeOfAnyValue(t *testing.T) {
	tier.Long(t)
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	for _, unit := range []string{"<", "\x01", "\xff"} { // JSON can escape the first two
		content := strings.Repeat(unit, tree.MaxValueBytes)
		clitest.MustRun(t, content, "put", "file", "-", "--raw")
		clitest.Run(t.Context(), content+unit, "put", "file", "-", "--raw").Check(t, cli.ExitUsage, "", "standard input is larger than 1.0 MiB")
		if got := clitest.MustRun(t, "", "get", "file", "--raw"); got != content {
			t.Errorf("%q: read back %d bytes that differ", unit, len(got))
		}
	}
	var stdout, stderr bytes.Buffer
	code := app.Run(t.Context(), []string{"node", "put", "file", "-", "--raw"}, rand.Reader, &stdout, &stderr)
	if code != cli.ExitUsage || !strings.Contains(stderr.String(), "the limit of one value") {
		t.Errorf("an endless input: status %d, %s", code, &stderr)
	}
}

func TestRawFlags(t *testing.T) {
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	for _, verb := range []string{"insert", "set", "update", "replace", "put"} {
		clitest.MustRun(t, "", verb, "text", "by "+verb, "--raw")
		clitest.Run(t.Context(), "", "get", "text", "--raw").Check(t, cli.ExitOK, "by "+verb, "")
	}
	for _, value := range []string{"null", "41", "[\n  1\n]"} {
		clitest.MustRun(t, value, "put", "other", "-")
		clitest.Run(t.Context(), "", "get", "other", "--raw").Check(t, cli.ExitOK, value+"\n", "")
	}
	clitest.Run(t.Context(), "", "get", "missing", "--raw").Check(t, cli.ExitNotFound, "", "missing")
	clitest.Run(t.Context(), "", "put", "text", "@missing", "--raw").Check(t, cli.ExitUsage, "", "@ names a file")
	clitest.Run(t.Context(), "", "put", "text", "@"+t.TempDir(), "--raw").Check(t, cli.ExitUsage, "", "VALUE: ")
}

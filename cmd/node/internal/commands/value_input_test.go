package commands_test

import (
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestValueComesFromAFile(t *testing.T) {
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	clitest.MustRun(t, "", "set", "a", "@"+clitest.File(t, "settings.json", "\ufeff{\"file\": 1}\r\n"))
	clitest.MustRun(t, "2", "set", "a.input", "@-")
	clitest.MustRun(t, "", "transaction", "@"+clitest.File(t, "settings.json", `{"then":[{"add":"a.file","value":2}]}`))
	for path, want := range map[string]string{"a.file": "3\n", "a.input": "2\n"} {
		clitest.Run(t.Context(), "", "get", path).Check(t, cli.ExitOK, want, "")
	}
}

func TestInvalidValueExplainsHowToWriteIt(t *testing.T) {
	file := clitest.File(t, "settings.json", "plain text")
	for value, want := range map[string]string{
		"True":        "write true in lower case",
		"{name:Anna}": `which the shell must keep: '{"name": "Anna"}'`,
		file:          "to read that file, write @" + file,
		"@" + file:    "add --raw",
		"@" + clitest.File(t, "settings.json", "{"):       "settings.json is not valid JSON",
		"@" + clitest.File(t, "settings.json", `{"_":1}`): "settings.json: line 1, column ",
		"18446744073709551615":                            `the string "18446744073709551615", which is how a Go uint64 is stored`,
		"[9223372036854775808]":                           `the string "09223372036854775808"`,
		"184467440737095516150":                           "or add .0 to round it",
		"[-9223372036854775809]":                          "or add .0 to round it",
		"@" + clitest.File(t, "logo.png", "\x89PNG"):      "to store it unchanged, add --raw",
		"@anna": `@ names a file; a string needs double quotes: '"@text"'`,
		"@" + clitest.File(t, "settings.json", " "):      "settings.json is empty",
		"@" + clitest.File(t, "settings.json", "[1,\n]"): "line 2, column 1: expected a value (remove the trailing comma)",
	} {
		clitest.Run(t.Context(), "", "set", "a", value).Check(t, cli.ExitUsage, "", want)
	}
}

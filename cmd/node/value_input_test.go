package main

import (
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

func TestValueComesFromAFile(t *testing.T) {
	t.Setenv("GSTATE_ADDR", openLockNode(t).url)
	mustRun(t, "", "set", "a", "@"+settingsFile(t, "\ufeff{\"file\": 1}\r\n"))
	mustRun(t, "2", "set", "a.input", "@-")
	mustRun(t, "", "transaction", "@"+settingsFile(t, `{"then":[{"add":"a.file","value":2}]}`))
	for path, want := range map[string]string{"a.file": "3\n", "a.input": "2\n"} {
		runProgram(t.Context(), "", "get", path).check(t, cli.ExitOK, want, "")
	}
}

func TestInvalidValueExplainsHowToWriteIt(t *testing.T) {
	file := settingsFile(t, "plain text")
	for value, want := range map[string]string{
		"True":                           "write true in lower case",
		"{name:Anna}":                    `which the shell must keep: '{"name": "Anna"}'`,
		file:                             "to read that file, write @" + file,
		"@" + file:                       "jq -Rs",
		"@" + settingsFile(t, "{"):       "settings.json is not valid JSON",
		"@" + settingsFile(t, `{"_":1}`): "settings.json: line 1, column ",
		"18446744073709551615":           `the string "18446744073709551615", which is how a Go uint64 is stored`,
		"[9223372036854775808]":          `the string "09223372036854775808"`,
		"184467440737095516150":          "or add .0 to round it",
		"[-9223372036854775809]":         "or add .0 to round it",
		"@anna":                          `@ names a file; a string needs double quotes: '"@text"'`,
		"@" + settingsFile(t, " "):       "settings.json is empty",
		"@" + settingsFile(t, "[1,\n]"):  "line 2, column 1: expected a value (remove the trailing comma)",
	} {
		runProgram(t.Context(), "", "set", "a", value).check(t, cli.ExitUsage, "", want)
	}
}

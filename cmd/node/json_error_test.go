package main

import (
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

func TestJSONErrorsNameLineAndColumn(t *testing.T) {
	const broken = "{\n  \"größe\": oops\n}"
	file := settingsFile(t, broken)
	for _, args := range [][]string{
		{"set", "a", "-"},
		{"import", file},
		{"transaction", file},
		{"run", "--config", file},
	} {
		t.Run(args[0], func(t *testing.T) {
			runProgram(t.Context(), broken, args...).check(t, cli.ExitUsage, "", ": line 2, column 12: ")
		})
	}
}

package main

import (
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestJSONErrorsNameLineAndColumn(t *testing.T) {
	const broken = "{\n  \"größe\": oops\n}"
	file := clitest.File(t, "settings.json", broken)
	for _, args := range [][]string{
		{"set", "a", "-"},
		{"import", file},
		{"transaction", file},
		{"run", "--config", file},
	} {
		t.Run(args[0], func(t *testing.T) {
			clitest.Run(t.Context(), broken, args...).Check(t, cli.ExitUsage, "", ": line 2, column 12: ")
		})
	}
}

func TestMalformedAddressNamesItsLine(t *testing.T) {
	for _, address := range []string{"localhost", "http://localhost", "http://localhost:8001", "70000"} {
		file := clitest.File(t, "settings.json", "{\"dev\": true,\n\"http\": \""+address+"\"}")
		got := clitest.Run(t.Context(), "", "run", "--config", file)
		got.Check(t, cli.ExitError, "", `settings.json: line 2: "http": `)
		got.Check(t, cli.ExitError, "", "want host:port or a port")
	}
}

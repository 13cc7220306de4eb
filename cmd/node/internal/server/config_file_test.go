package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
)

func parseConfigFile(t *testing.T, name, text string) (string, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := parseRunConfig(t, "--config", path)
	if err != nil {
		return "", err
	}
	return fmt.Sprintln(c.Config.ID, c.Config.Peers, c.Config.Join, c.Config.SnapshotBytes, c.logJSON), nil
}

func TestConfigFileAcceptsNaturalForms(t *testing.T) {
	const (
		rest  = "id: 007\ndata: d\nsnapshot_bytes: 1e9\nlog-json: yes\npage: off\ncouch:\n"
		peers = "007 [{007 h:1} {b h:2}] [] 1000000000 true\n"
	)
	for _, test := range []struct{ name, text, want string }{
		{"map.yaml", rest + "join: []\npeers:\n  007: h:1\n  b: h:2\n", peers},
		{"list.yml", rest + "peers: [007=h:1, b=h:2]", peers},
		{"objects.conf", "\ufeff" + rest + "peers:\r\n- id: 007\r\n  address: h:1\r\n- b: h:2\r\n", peers},
		{"point.json", `{"id": "a", "data": "d", "peers": "a=h:1", "snapshot-bytes": 2000000.0}`, "a [{a h:1}] [] 2000000 false\n"},
		{"join.json", `{"id": 7, "data": "d", "join": ["h:1", "h:2"], "join-token": "0123456789abcdef0123456789abcdef", "advertise": "h:3", "snapshot-bytes": 1e9}`, "7 [] [h:1 h:2] 1000000000 false\n"},
	} {
		if got, err := parseConfigFile(t, test.name, test.text); err != nil || got != test.want {
			t.Errorf("%s: got %q, %v, want %q", test.name, got, err, test.want)
		}
	}
}

func TestConfigFileErrorsGiveTheLine(t *testing.T) {
	for text, want := range map[string]string{
		"# node\nid: a\ndta: d":       `line 3: unknown setting "dta"`,
		"id: a\n\nsnapshot-age: soon": `line 3: "snapshot-age": invalid argument`,
		"id: a\ndata: [x, y]":         `line 2: "data": want a single value`,
		"join: {a: b}":                `line 1: "join": want a value or a list`,
		"id: a\nid: b":                `line 2, column 1: "id" appears twice`,
		"id: a\ndata: \xe4":           "line 2, column 7: byte 0xE4 is not UTF-8",
		"id=a":                        "not a JSON object or YAML mapping",
		strings.Repeat(" ", 1<<20+1):  "larger than 1048576 bytes",
	} {
		if _, err := parseConfigFile(t, "node.yaml", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}

func TestConfigFileDropsAndReinterpretsNothingSilently(t *testing.T) {
	const member, mirror = "id: a\ndata: d\npeers: a=h:1\n", "mirror: true\njoin: h:1\nmirror-token: t\n"
	for text, want := range map[string]string{
		`{"id": "a",` + "\n" + `"id": "b"}`:               `line 2: "id" is already set in line 1`,
		`{"peers": {"a": "h:1", "a": "h:2"}}`:             `"peers": "a" appears twice`,
		`{"peers": [{"id": "a", "id": "b"}]}`:             `"peers": "id" appears twice`,
		member + "log-json: true\nlog_json: false":        `line 5: "log-json" is already set in line 4`,
		member + "ID: b":                                  `unknown setting "ID"`,
		member + "---\nid: b":                             "a second YAML document",
		member + "snapshot-entries: 0100":                 "0100 is ambiguous",
		member + "disk-low: '0512'":                       "0512 is ambiguous",
		member + "trailing-logs: 10.000":                  "10.000 is ambiguous",
		member + "trailing-logs: 1.5":                     `line 4: "trailing-logs": invalid`,
		member + "join: [h:2, null]":                      "want a value or a list",
		member + "join-token: #secret":                    `line 4: "join-token" has no value`,
		member + "cluster: Null":                          `"cluster" has no value`,
		member + "policy: ''":                             `"policy" has no value`,
		member + "snapshot-age: 0":                        `"snapshot-age" is 0`,
		member + "disk-low: 0MB":                          `"disk-low" is 0`,
		"id: a\npeers: a=h:1\ndata: ~/gs":                 `line 3: "data" is used literally`,
		"id: ${HOSTNAME}\ndev: true":                      `line 1: "id" is used literally`,
		member + "cluster: $STAGE":                        `"cluster" is used literally`,
		member + "cluster: a~b$":                          "",
		member + "nonvoter: true":                         "no effect on an initial member",
		member + "no-history: true\nhistory-age: 1h":      "no effect with --no-history",
		mirror + "snapshot-age: 1h":                       "no effect on a mirror",
		member + "memory-budget: 0\ntrailing-logs: '100'": "",
	} {
		var config runConfig
		var said strings.Builder
		cmd, path := &cobra.Command{Use: "run"}, filepath.Join(t.TempDir(), "config")
		settings := config.register(cmd)
		cli.AcceptTypedForms(cmd.Flags())
		cmd.SetErr(&said)
		if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), cmd.Flags().Set("config", path), config.fill(cmd, settings)); err != nil {
			said.WriteString(err.Error())
		}
		if got := said.String(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestMemberAddressWithoutAHostIsLoopback(t *testing.T) {
	for peers, want := range map[string]string{
		"[a=:7001, b=7002, c=localhost:7003]": "[{a 127.0.0.1:7001} {b 127.0.0.1:7002} {c localhost:7003}]",
		"{a: 7001}":                           "[{a 127.0.0.1:7001}]",
		"[a=:7001, b=h:7002]":                 "--peers a=:7001 has no host, and the member at h:7002 cannot dial loopback",
		"[a=h:7001]\nadvertise: ':7001'":      "--advertise :7001 has no host",
	} {
		got, err := parseConfigFile(t, "node.yaml", "id: a\ndata: d\npeers: "+peers)
		if got = fmt.Sprint(got, err); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", peers, got, want)
		}
	}
}

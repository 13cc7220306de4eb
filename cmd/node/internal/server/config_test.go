package server

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
)

// parseRunConfig returns the configuration of 'node run' for the given arguments.
func parseRunConfig(t *testing.T, args ...string) (*runConfig, error) {
	t.Helper()
	var config runConfig
	cmd := &cobra.Command{Use: "run", SilenceErrors: true, SilenceUsage: true}
	settings := config.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return config.fill(cmd, settings) }
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return cli.Usagef(cmd, "%w", err) })
	cmd.SetArgs(args)
	return &config, cmd.ExecuteContext(t.Context())
}

func TestFlagGoesBeforeEnvironmentBeforeFileBeforeDefault(t *testing.T) {
	const base = "--data=d --id=a --peers=a=127.0.0.1:7001"
	tests := []struct {
		name, flag, environment, file string
		want                          time.Duration
	}{
		{"default", "", "", "", time.Hour},
		{"file", "", "", `{"snapshot-age":"3m"}`, 3 * time.Minute},
		{"environment over file", "", "2m", `{"snapshot-age":"3m"}`, 2 * time.Minute},
		{"flag over both", "--snapshot-age=1m", "2m", `{"snapshot-age":"3m"}`, time.Minute},
		{"flag that repeats the default over both", "--snapshot-age=1h", "2m", `{"snapshot-age":"3m"}`, time.Hour},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Setenv("GSTATE_SNAPSHOT_AGE", test.environment)
			if test.file != "" {
				t.Setenv("GSTATE_CONFIG", configFile(t, test.file))
			}
			got, err := parseRunConfig(t, strings.Fields(base+" "+test.flag)...)
			if err != nil || got.Config.SnapshotAge != test.want {
				t.Errorf("snapshot age %v, error %v, want %v", got.Config.SnapshotAge, err, test.want)
			}
		})
	}
}

func TestSettingsFileHasEverySetting(t *testing.T) {
	file := configFile(t, `{
		"id": "b", "data": "dir", "listen": "0.0.0.0:7002", "http": "0.0.0.0:8002", "cluster": "shop",
		"peers": {"b": "h2:7002", "a": "h1:7001"},
		"heartbeat": "2s", "election": "3s", "snapshot-entries": 5, "snapshot-bytes": 6, "snapshot-age": "7s",
		"trailing-logs": 8, "log-level": "warn", "log-json": true
	}`)
	got, err := parseRunConfig(t, "--config", file)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"ID":"b","Cluster":"shop","Peers":[{"ID":"a","Address":"h1:7001"},{"ID":"b","Address":"h2:7002"}],` +
		`"Dir":"dir","Listen":"0.0.0.0:7002","Heartbeat":2000000000,"Election":3000000000,"Entries":5,"Bytes":6,` +
		`"Age":7000000000,"Trailing":8,"HTTP":"0.0.0.0:8002","Level":"warn","JSON":true}`
	node := got.Config
	text, err := json.Marshal(struct {
		ID, Cluster         string
		Peers               any
		Dir, Listen         string
		Heartbeat, Election time.Duration
		Entries, Bytes      uint64
		Age                 time.Duration
		Trailing            uint64
		HTTP, Level         string
		JSON                bool
	}{
		node.ID, node.Cluster, node.Peers, node.Dir, node.Listen, node.HeartbeatTimeout, node.ElectionTimeout,
		node.SnapshotEntries, node.SnapshotBytes, node.SnapshotAge, node.TrailingLogs, got.http, got.logLevel, got.logJSON,
	})
	if err != nil || string(text) != want {
		t.Errorf("settings %s, error %v\nwant     %s", text, err, want)
	}
}

func TestHistorySettingsComeFromEverySource(t *testing.T) {
	check := func(source string, age time.Duration, bytes uint64, none bool, args ...string) {
		t.Helper()
		got, err := parseRunConfig(t, append(args, "--dev")...)
		if node := got.Config; err != nil || node.HistoryAge != age || node.HistoryBytes != bytes || node.NoHistory != none {
			t.Errorf("%s: age %v, %d bytes, no history: %t, error %v", source, node.HistoryAge, node.HistoryBytes, node.NoHistory, err)
		}
	}
	check("defaults", 24*time.Hour, 256<<20, false)
	check("flags", time.Hour, 64<<10, true, "--history-age=1h", "--history-bytes=65536", "--no-history")
	check("file", 2*time.Hour, 2<<20, true, "--config", configFile(t, `{"history-age": "2h", "history-bytes": 2097152, "no-history": true}`))
	t.Setenv("GSTATE_HISTORY_AGE", "72h")
	t.Setenv("GSTATE_HISTORY_BYTES", "8589934592")
	t.Setenv("GSTATE_NO_HISTORY", "true")
	check("environment", 72*time.Hour, 8<<30, true)
}

func TestSettingsFileOfTheHelpWorksAsShown(t *testing.T) {
	t.Setenv("GSTATE_ID", "c")
	got, err := parseRunConfig(t, "--config", configFile(t, settingsExample))
	if err != nil || got.Config.ID != "c" || got.Config.Dir != "./data" || len(got.Config.Peers) != 3 || got.http != "127.0.0.1:8003" {
		t.Errorf("settings %+v, error %v", got, err)
	}
	help := NewRunCommand().Long + NewRunCommand().Example
	if !strings.Contains(help, settingsExample) || !strings.Contains(help, "GSTATE_ID=c node run --config cluster.json") {
		t.Errorf("the help does not show the file and its use:\n%s", help)
	}
}

func TestMemberWaitsForALeaderAsLongAsARequestMay(t *testing.T) {
	got, err := parseRunConfig(t, "--data=d", "--id=a", "--peers=a=127.0.0.1:7001")
	if err != nil || got.Config.LeaderWait != api.MaxTimeout {
		t.Errorf("a write waits %v for a leader, error %v, want %v", got.Config.LeaderWait, err, api.MaxTimeout)
	}
}

func TestLogTimesHaveOneWidth(t *testing.T) {
	for _, nanoseconds := range []int{0, 120_000_000, 123_456_789} {
		text := time.Date(2026, 11, 24, 18, 0, 0, nanoseconds, time.UTC).Format(logTime)
		if len(text) != len("2026-11-24T18:00:00.000000Z") {
			t.Errorf("time %s", text)
		}
	}
}

func TestNodeThatIsNotInPeersJoinsThroughThem(t *testing.T) {
	for id, want := range map[string]string{"a": "", "c": "a:1,b:1"} {
		config, err := parseRunConfig(t, "--data=d", "--peers=a=a:1,b=b:1", "--join-token=t", "--id="+id, "--advertise="+id+":1")
		if got := strings.Join(config.Config.Join, ","); err != nil || got != want {
			t.Errorf("%s joins %q, want %q: %v", id, got, want, err)
		}
	}
}

func TestWrongSettingsAreNamed(t *testing.T) {
	const good = "--data=d --id=a --peers=a=127.0.0.1:7001"
	tests := []struct{ name, args, file, environment, want string }{
		{"no id", "--data=d --peers=a=h:1", "", "", "--id is required"},
		{"no directory", "--id=a --peers=a=h:1", "", "", "--data is required"},
		{"no peers", "--id=a --data=d", "", "", "--peers or --join is required: list all initial members, such as --peers a=127.0.0.1:7001"},
		{"a member that is no peer", "--id=x --data=d --peers=a=h:1,b=h:2", "", "", `--id "x" is not in --peers [a b]`},
		{"a mistyped member with the token", "--id=x --data=d --peers=a=h:1,b=h:2 --advertise=h:1 --join-token=t", "", "", `--id "x" is not in --peers`},
		{"a new node without the token", "--id=x --data=d --peers=a=h:1,b=h:2 --advertise=h:3", "", "", "GSTATE_JOIN_TOKEN"},
		{"a peer without address", "--id=a --data=d --peers=a", "", "", `"a": want id=host:port`},
		{"a peer twice", "--id=a --data=d --peers=a=h:1,a=h:2", "", "", "member a is listed twice"},
		{"a peer at no host", "--id=a --data=d --peers=a=0.0.0.0:7001", "", "", "has no host that other members can dial"},
		{"a log level that is none", good + " --log-level=loud", "", "", "--log-level loud: want trace"},
		{"a heartbeat that is too short", good + " --heartbeat=1us", "", "", "--heartbeat is 1µs"},
		{"a history age of 0", good + " --history-age=0", "", "", "--history-age: want a positive duration; use --no-history"},
		{"a negative history age", good + " --history-age=-1h", "", "", "--history-age: want a positive duration"},
		{"a history size of 0", good + " --history-bytes=0", "", "", "--history-bytes: want 64KiB or more; use --no-history"},
		{"a small history size in the file", good, `{"history-bytes": 65535}`, "", `"history-bytes": want 64KiB or more`},
		{"a variable that is no duration", good, "", "soon", "environment variable GSTATE_SNAPSHOT_AGE: invalid"},
		{"an origin with a path", good, `{"cors-origin": ["https://a.example", "https://b.example/"]}`, "", "--cors-origin: browsers send the origin"},
		{"an unknown key in the file", good, `{"snapshots": 1}`, "", `"snapshots": want one of advertise, backup-every, backup-identity`},
		{"the file naming a file", good, `{"config": "x"}`, "", `unknown setting "config"`},
		{"a list in the file", good, `{"peers": ["a"]}`, "", `"a": want id=host:port`},
		{"a number for an address in the file", good, `{"peers": {"a": 1}}`, "", `"peers": "a": want a string`},
		{"a wrong value in the file", good, `{"snapshot-age": 5}`, "", `"snapshot-age": `},
		{"a file that is no object", good, `[]`, "", "not a JSON object"},
		{"a file with two objects", good, `{} {}`, "", "unexpected data after the JSON object"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			args := strings.Fields(test.args)
			if test.file != "" {
				args = append(args, "--config", configFile(t, test.file))
			}
			t.Setenv("GSTATE_SNAPSHOT_AGE", test.environment)
			_, err := parseRunConfig(t, args...)
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q", err, test.want)
			}
			if code, _ := cli.Explain(err); code != cli.ExitUsage {
				t.Errorf("exit status %d, want %d", code, cli.ExitUsage)
			}
		})
	}
	t.Run("a file that is missing", func(t *testing.T) {
		_, err := parseRunConfig(t, "--config", "no/such/file")
		_, missing := os.Open("no/such/file")
		if err == nil || !strings.Contains(err.Error(), "config file no/such/file: "+errors.Unwrap(missing).Error()) {
			t.Errorf("error %v", err)
		}
	})
}

// configFile writes a config file and returns its path.
func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "settings.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestMemberThatJoinsNeedsNoPeers(t *testing.T) {
	t.Setenv("GSTATE_JOIN_TOKEN", "secret")
	got, err := parseRunConfig(t, "--id", "d", "--data", "d", "--join", "h1:7001,h2:7001", "--advertise", "h4:7001", "--nonvoter", "--replace-after", "1m")
	if err != nil {
		t.Fatal(err)
	}
	if node := got.Config; len(node.Join) != 2 || node.Advertise != "h4:7001" || node.JoinToken != "secret" || !node.Nonvoter || node.ReplaceAfter.Minutes() != 1 {
		t.Errorf("settings %+v", node)
	}
}

func TestDevNamesConflictingFlags(t *testing.T) {
	for _, flag := range []string{"--peers=a=h:1", "--join=h:1", "--advertise=h:1", "--listen=h:1", "--nonvoter", "--storage=wal"} {
		name, _, _ := strings.Cut(flag, "=")
		if _, err := parseRunConfig(t, "--dev", flag); err == nil || !strings.HasPrefix(err.Error(), name) || !strings.Contains(err.Error(), "--dev") {
			t.Errorf("%s: %v", flag, err)
		}
	}
	if got, err := parseRunConfig(t, "--dev", "--nonvoter=false"); err != nil || got.http != "127.0.0.1:8001" {
		t.Errorf("HTTP address %s, error %v", got.http, err)
	}
}

func TestMirrorNeedsOnlyAnAddressAndCredentials(t *testing.T) {
	check := func(token string, args ...string) {
		t.Helper()
		got, err := parseRunConfig(t, args...)
		if err != nil || !got.Config.Mirror || got.Config.MirrorToken != token {
			t.Errorf("%q: mirror: %t, token %q, error %v", args, got.Config.Mirror, got.Config.MirrorToken, err)
		}
	}
	check("flag", "--mirror", "--join=h:1", "--mirror-token=flag")
	check("", "--mirror", "--join=h:1", "--join-token=secret")
	check("", "--mirror", "--join=h:1", "--certs=mirror-web")
	check("file", "--config", configFile(t, `{"mirror": true, "join": ["h:1"], "mirror-token": "file"}`))
	t.Setenv("GSTATE_MIRROR_TOKEN", "environment")
	t.Setenv("GSTATE_DATA", "/data/member") // as in the container image
	t.Setenv("GSTATE_LISTEN", ":7000")
	check("environment", "--mirror", "--join=h:1", "--id=web")
}

func TestMirrorNamesWrongSettings(t *testing.T) {
	check := func(args, want string) {
		t.Helper()
		_, err := parseRunConfig(t, strings.Fields(args)...)
		if code, _ := cli.Explain(err); err == nil || code != cli.ExitUsage || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: exit status %d, error %v, want %q", args, code, err, want)
		}
	}
	const good = "--mirror --join=h:1 --mirror-token=secret "
	for _, flag := range []string{"--dev", "--peers=a=h:1", "--data=d", "--storage=wal", "--advertise=h:1", "--listen=h:1", "--nonvoter"} {
		name, _, _ := strings.Cut(flag, "=")
		check(good+flag, name+" conflicts with --mirror")
	}
	check("--mirror --mirror-token=secret", "--join is required")
	check("--mirror --join=h:1", "--mirror needs credentials")
	t.Setenv("GSTATE_ADVERTISE", "h:1")
	check(good, "environment variable GSTATE_ADVERTISE conflicts with --mirror")
}

func TestMistakesInTheEnvironmentAreLogged(t *testing.T) {
	for variable, want := range map[string]string{
		"BACKUP_RECIPIENTS=age1":        "GSTATE_BACKUP_RECIPIENTS has no effect",
		`DATA="/data"`:                  "GSTATE_DATA is used literally, including its quotes",
		"DATA='/data'":                  "quotes",
		"DATA=/data\r":                  "carriage return",
		"DATA=/data # the volume":       "comment",
		"JOIN_TOKEN=secret\n":           "",
		"DATA=/anna's data":             "",
		"LOG_LEVEL=info":                "",
		"ADDR=a":                        "",
		"SERVICE_HOST=a":                "",
		"CONFIG=" + configFile(t, "{}"): "",
	} {
		name, value, _ := strings.Cut(variable, "=")
		t.Run(name, func(t *testing.T) {
			t.Setenv("GSTATE_"+name, value)
			config, err := parseRunConfig(t, "--dev")
			var got string
			config.Warn(func(text string) {
				if strings.Contains(text, "GSTATE_"+name) {
					got += text
				}
			})
			if err != nil || !strings.Contains(got, want) || want == "" && got != "" || strings.Contains(got, "secret") {
				t.Errorf("%q: warning %q, error %v, want %q", value, got, err, want)
			}
		})
	}
}

func TestMisspelledVariableIsLoggedWithTheError(t *testing.T) {
	t.Setenv("GSTATE_PEER", "a=:7001")
	var config runConfig
	var log strings.Builder
	cmd := &cobra.Command{Use: "run"}
	cmd.SetErr(&log)
	if err := config.fill(cmd, config.register(cmd)); err == nil || !strings.Contains(log.String(), "GSTATE_PEER has no effect") {
		t.Errorf("error %v, log %q", err, &log)
	}
}

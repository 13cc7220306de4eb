package service_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
)

// configFrom calls ConfigFromEnv with only the given GSTATE_* variables, which omit that prefix.
func configFrom(t *testing.T, variables string) (cluster.Config, error) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "GSTATE_") {
			t.Setenv(name, "") // restores it later
			os.Unsetenv(name)
		}
	}
	for variable := range strings.FieldsSeq(variables) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv("GSTATE_"+name, value)
	}
	return service.ConfigFromEnv()
}

const member = "ID=a DATA=/data PEERS=a=:7001,b=:7002 "

func TestConfigFromEnv(t *testing.T) {
	for variables, want := range map[string]func(cluster.Config) bool{
		"DEV=true":                         func(c cluster.Config) bool { return c.Dev && c.Logger != nil && c.HeapLimit > 0 },
		"DEV=true DATA=/data LISTEN=:7000": func(c cluster.Config) bool { return c.Dir == "/data" && c.Listen == "" }, // as in the image
		member + "MEMORY_BUDGET=512MiB INSECURE_PLAINTEXT=true": func(c cluster.Config) bool {
			return fmt.Sprint(c.Peers) == "[{a 127.0.0.1:7001} {b 127.0.0.1:7002}]" && c.MemoryBudget == 512<<20 && c.Network != nil
		},
		member + "ID=d ADVERTISE=:7004 JOIN_TOKEN=x":                          func(c cluster.Config) bool { return len(c.Join) == 2 && c.Peers == nil },
		"ID=d DATA=/data ADVERTISE=d:7000 JOIN_TOKEN=x DISCOVER=members:7000": func(c cluster.Config) bool { return c.Discover != nil },
		"MIRROR=true DISCOVER=members:7000 MIRROR_TOKEN=x DATA=/data LISTEN=:7000": func(c cluster.Config) bool {
			return c.Mirror && c.Dir == "" && c.Listen == "" // the image sets both for members
		},
		member + "ZONE=eu-west-1a":                        func(c cluster.Config) bool { return c.Zone == "eu-west-1a" },
		member + "ZONE=":                                  func(c cluster.Config) bool { return c.Zone == "" }, // a pod without the label
		"MIRROR=true JOIN=:7001 MIRROR_TOKEN=x ZONE=west": func(c cluster.Config) bool { return c.Zone == "west" },
		member + "BACKUP_TO=/backups BACKUP_EVERY=1d RESTORE_FROM=/backups": func(c cluster.Config) bool {
			return c.Backups.To != nil && c.Backups.RestoreFrom != nil && c.Backups.Every.Hours() == 24
		},
	} {
		if cfg, err := configFrom(t, variables); err != nil || !want(cfg) {
			t.Errorf("%s: %+v, %v", variables, cfg, err)
		}
	}
}

func TestBadConfigurationNamesItsVariable(t *testing.T) {
	for variables, want := range map[string]string{
		"":                                      "GSTATE_ID is required: give this node a name, such as GSTATE_ID=a",
		"ID=a":                                  "GSTATE_DATA is required",
		"DEV=true ZONE=west,east":               `GSTATE_ZONE: zone "west,east" may contain only`,
		"DEV=maybe":                             `GSTATE_DEV: invalid value "maybe": must be true or false`,
		"DEV=true PEERS=a=:1":                   "GSTATE_PEERS conflicts with GSTATE_DEV",
		"MIRROR=true JOIN=:7001":                "GSTATE_MIRROR_TOKEN",
		member + "ID=c":                         `GSTATE_ID "c" is not in GSTATE_PEERS`,
		member + "REPLACE_AFTER=-1s":            "GSTATE_REPLACE_AFTER is negative",
		member + "ELECTION=1ms":                 "GSTATE_ELECTION 1ms is less than GSTATE_HEARTBEAT",
		member + "HISTORY_AGE=0":                "GSTATE_HISTORY_AGE: want a positive duration; use GSTATE_NO_HISTORY",
		member + "PEERS=a=:1,b=far:1":           "GSTATE_PEERS a=:1 has no host",
		member + "PEERS=a=host":                 "GSTATE_PEERS",
		member + "HEARTBEAT=1us":                "GSTATE_HEARTBEAT is 1µs",
		member + "MEMORY_BUDGET=lots":           "GSTATE_MEMORY_BUDGET",
		member + "MEMORY_BUDGET=1MB":            "GSTATE_MEMORY_BUDGET is 1000000",
		member + "LISTEN=http://a":              "GSTATE_LISTEN",
		member + "DISCOVER=members":             "GSTATE_DISCOVER",
		member + "CERTS=":                       "GSTATE_CERTS has no value",
		member + "CERTS=/no/such/directory":     "GSTATE_CERTS",
		member + "STORAGE=wal":                  "GSTATE_STORAGE wal",
		member + "BACKUP_TO=s3://bucket/prefix": "GSTATE_BACKUP_TO: backups in S3 need modules",
		member + "BACKUP_RECIPIENT=age1":        "GSTATE_BACKUP_RECIPIENT",
	} {
		if _, err := configFrom(t, variables); !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "--") {
			t.Errorf("%s: %v, want %s", variables, err, want)
		}
	}
}

func TestErrorsQuoteValuesUnchanged(t *testing.T) {
	for _, value := range []string{"shop--data", "MemoryBudget", "{Dir}", "100%s"} {
		for _, variable := range []string{"ID", "DEV", "CERTS"} {
			if _, err := configFrom(t, member+variable+"="+value); !strings.Contains(fmt.Sprint(err), value) {
				t.Errorf("%s=%s: %v", variable, value, err)
			}
		}
	}
}

func TestVariablesWithoutEffectAreLogged(t *testing.T) {
	var log bytes.Buffer
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	_, err := configFrom(t, member+"POLICY=policy.json BACKUP_EVERY=1h LOG_LEVEL=debug CERT=secret "+
		"HTTP=8000 TOKEN=secret ADDR=a PAGE= PORT=x HTTP_PORT_8000_TCP_ADDR=x MIRROR_SERVICE_HOST=x HTTP_SERVICE_PORT_HTTP=x")
	if strings.Count(log.String(), "\n") != 4 || strings.Contains(log.String(), "secret") {
		t.Errorf("want 4 warnings without values:\n%s", &log)
	}
	for _, want := range []string{"GSTATE_POLICY has no effect", "GSTATE_LOG_LEVEL has no effect", "GSTATE_CERT has no effect", "GSTATE_BACKUP_EVERY has no effect without GSTATE_BACKUP_TO"} {
		if err != nil || !strings.Contains(log.String(), want) {
			t.Errorf("%v; the log lacks %q:\n%s", err, want, &log)
		}
	}
}

func TestServiceAddsOnlyModulesForFlagsAndText(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil { // as under Wine
		t.Skip(err)
	}
	modules := func(pkg string) []string {
		output, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", pkg).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(output))
	}
	base := modules("example.com/gstate/cluster")
	for _, module := range modules(".") {
		if module != "github.com/spf13/pflag" && module != "golang.org/x/text" && !slices.Contains(base, module) {
			t.Fatalf("package service depends on %s", module)
		}
	}
}

func TestMistypedVariablesAreLoggedWithAndWithoutAnError(t *testing.T) {
	const quotes = " is used literally, including its quotes"
	defer slog.SetDefault(slog.Default())
	for _, c := range []struct {
		variables string
		fails     bool
		want      []string
	}{
		{"ID=a DATA=/data PEER=a=:7001", true, []string{"PEER has no effect"}},
		{`DEV="true" JOIN_TOKEN='secret'`, true, []string{"DEV" + quotes, "JOIN_TOKEN" + quotes}},
		{member + `CERTS="missing"`, true, []string{"CERTS" + quotes}},
		{"BACKUP_EVERY=1h BACKUP_KEEP=x BACKUP_TO=/backups", true, nil},
		{`HTTP=":8000"`, true, []string{"HTTP" + quotes}},
		{`DEV=true HTTP=":8000"`, false, []string{"HTTP" + quotes}},
		{"DEV=true HTTP=:${PORT}", false, []string{"HTTP is used literally: "}},
		{"DEV=true HTTP=[::1]:8000", false, nil},
	} {
		var log bytes.Buffer
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		_, err := configFrom(t, c.variables)
		lacks := func(want string) bool { return !strings.Contains(log.String(), "GSTATE_"+want) }
		if (err != nil) != c.fails || strings.Count(log.String(), "\n") != len(c.want) || slices.ContainsFunc(c.want, lacks) || strings.Contains(log.String(), "secret") {
			t.Errorf("%s: error %v, want the warnings %q:\n%s", c.variables, err, c.want, &log)
		}
	}
}

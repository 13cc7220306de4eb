package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/server"
)

// deployed returns the contents of the files in the deploy directory, by name.
func deployed(t *testing.T) map[string]string {
	t.Helper()
	entries, err := os.ReadDir("deploy")
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for _, entry := range entries {
		files[entry.Name()] = textOf(t, filepath.Join("deploy", entry.Name()))
	}
	return files
}

func textOf(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// matched returns the first group of every match, sorted and deduplicated.
func matched(pattern, text string) []string {
	var found []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// TestAlertsAndDashboardNameMetricsThatExist compares the metric names in the
// deploy files with those that a running node exports.
func TestAlertsAndDashboardNameMetricsThatExist(t *testing.T) {
	files := deployed(t)
	var known []string
	node := clitest.OpenNode(t)
	for _, metric := range append(node.Metrics(), recipe.NewMonitor(node).Metrics()...) {
		known = append(known, metric.Name)
	}
	for _, name := range []string{"alerts.yaml", "alerts_test.yaml", "dashboard.json"} {
		named := matched(`\b(gstate_\w+)`, files[name])
		if len(named) < 8 {
			t.Errorf("%s names %d metrics", name, len(named))
		}
		for _, metric := range named {
			metric = regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(metric, "")
			if !slices.Contains(known, metric) {
				t.Errorf("%s names %s, which no node has", name, metric)
			}
		}
	}
	if !json.Valid([]byte(files["dashboard.json"])) {
		t.Error("dashboard.json is not JSON")
	}
}

// TestEveryAlertHasARunbook checks that the alerts and the runbook
// sections of the manual have the same names.
func TestEveryAlertHasARunbook(t *testing.T) {
	alarms := matched(`alert: (\w+)`, deployed(t)["alerts.yaml"])
	explained := matched(`(?m)^### (Gstate\w+)$`, textOf(t, runbooksPage))
	if len(alarms) == 0 || !slices.Equal(alarms, explained) {
		t.Errorf("alarms %v, explained are %v", alarms, explained)
	}
}

// A misspelled variable in a deploy file would be silently ignored.
func TestDeployedSettingsAreThoseOfTheProgram(t *testing.T) {
	flags := server.NewRunCommand().Flags()
	for name, text := range deployed(t) {
		for _, variable := range matched(`\bGSTATE_([A-Z_]+)\b`, text) {
			flag := strings.ToLower(strings.ReplaceAll(variable, "_", "-"))
			if flags.Lookup(flag) == nil {
				t.Errorf("%s sets GSTATE_%s, and 'run' has no --%s", name, variable, flag)
			}
		}
		if strings.HasSuffix(name, ".yaml") && strings.Contains(text, "\t") {
			t.Errorf("%s has a tab, which YAML does not allow", name)
		}
	}
}

// A node exits with status 0 after SIGHUP and with 2 after a panic, so no status may prevent a restart.
func TestSystemdRestartsANodeAfterAnyExit(t *testing.T) {
	unit := deployed(t)["gstate.service"]
	if restart := matched(`(?m)^Restart=(.*)`, unit); !slices.Equal(restart, []string{"always"}) {
		t.Errorf("Restart is %q", restart)
	}
	if exempt := matched(`(?m)^((?:RestartPrevent|Success)ExitStatus=.*)`, unit); len(exempt) > 0 {
		t.Errorf("the unit has %q", exempt)
	}
}

// TestGracePeriodsCoverAShutdown also requires a preStop delay that needs no program in the image.
func TestGracePeriodsCoverAShutdown(t *testing.T) {
	files := deployed(t)
	seconds := func(name, pattern string) time.Duration {
		found, err := time.ParseDuration(strings.Join(matched(pattern, files[name]), ",") + "s")
		if err != nil || found <= 0 {
			t.Fatalf("%s has no single positive match of %s", name, pattern)
		}
		return found
	}
	afterPreStop := func(name string) time.Duration {
		return seconds(name, `terminationGracePeriodSeconds: (\d+)`) - seconds(name, `lifecycle:\s+preStop:\s+sleep: \{ seconds: (\d+) \}`)
	}
	for name, left := range map[string]time.Duration{
		"kubernetes.yaml": afterPreStop("kubernetes.yaml"),
		mirrorManifest:    afterPreStop(mirrorManifest),
		"gstate.service":  seconds("gstate.service", `TimeoutStopSec=(\d+)\n`),
		"compose.yaml":    seconds("compose.yaml", `stop_grace_period: (\d+)s`),
	} {
		if left <= server.ShutdownTimeout {
			t.Errorf("%s leaves %v for a shutdown of up to %v", name, left, server.ShutdownTimeout)
		}
	}
}

// Compose pulls a service's named image before it tries to build it, and nobody publishes this one.
func TestComposeBuildsTheImage(t *testing.T) {
	if images := matched(`(?m)^\s*image: (.*)`, deployed(t)["compose.yaml"]); len(images) > 0 {
		t.Errorf("compose.yaml would pull %q", images)
	}
}

func TestDeployedNodesCanReachTheirBackupStore(t *testing.T) {
	files := deployed(t)
	// This is the first file in which Go looks for root certificates on Linux.
	_, image, _ := strings.Cut(files["Dockerfile"], "FROM scratch")
	if len(matched(`(?m)^COPY .* (/etc/ssl/certs/ca-certificates.crt)$`, image)) != 1 {
		t.Error("the image has no root certificates")
	}
	if !strings.Contains(files["gstate.service"], "ReadWritePaths=") {
		t.Error("the unit does not say how to make a backup directory writable")
	}
}

package main

import (
	"testing"

	"example.com/gstate/internal/testkit/release"
)

// Users' Alertmanager routes and silences select alerts by name.
func TestReleasedAlertNamesRemain(t *testing.T) {
	names := matched(`(?m)^\s*- alert: (\w+)`, textOf(t, "deploy/alerts.yaml"))
	release.Check(t, "testdata/release/alerts.txt", names)
}

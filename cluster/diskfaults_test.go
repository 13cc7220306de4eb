package cluster_test

import (
	"regexp"
	"strings"
	"testing"
)

// diskFaults returns the table of the operator's guide: what a member says of each fault.
// The tests of the faults compare it with what it says.
func diskFaults(t *testing.T) map[string][]string {
	t.Helper()
	_, section, _ := strings.Cut(readText(t, "OPERATING.md"), "\n## Disk faults\n")
	section, _, _ = strings.Cut(section, "\n## ")
	faults := make(map[string][]string)
	for _, row := range regexp.MustCompile("(?m)^\\| ([^|]+) \\| [^|]+ \\| (`[^|]+`) \\|$").FindAllStringSubmatch(section, -1) {
		faults[row[1]] = strings.Split(strings.Trim(row[2], "`"), "`, `")
	}
	return faults
}

// mustSay fails the test if the error lacks one of the messages, or there are none.
func mustSay(t *testing.T, err error, messages []string) {
	t.Helper()
	for _, message := range messages {
		if err == nil || !strings.Contains(err.Error(), message) {
			t.Errorf("%v, and the guide says %q", err, message)
		}
	}
	if len(messages) == 0 {
		t.Errorf("the guide does not have this fault: %v", err)
	}
}

// TestEachDiskFaultOfTheGuideHasATest that names it.
func TestEachDiskFaultOfTheGuideHasATest(t *testing.T) {
	tests := readText(t, "cluster/open_test.go") + readText(t, "cluster/damage_test.go") + readText(t, "cluster/room_test.go")
	faults := diskFaults(t)
	for fault := range faults {
		if !strings.Contains(tests, `"`+fault+`"`) {
			t.Errorf("no test names %q", fault)
		}
	}
	if len(faults) < 9 {
		t.Errorf("the guide has only %d faults", len(faults))
	}
}

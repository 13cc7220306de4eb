package monitoring

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
)

func TestZoneMetrics(t *testing.T) {
	for zones, want := range map[string]string{
		"- - - -": "",
		"x x y y": "info{x}=1 members{x}=2 members{y}=2 voters{x}=2 voters{y}=1 critical{x}=1 critical{y}=0",
		"- x - y": "members{x}=1 members{y}=1 voters{x}=1 voters{y}=0 critical{x}=0 critical{y}=0",
	} {
		testcluster.Run(t, 3, scenarios.InZones(zones), func(t *testing.T, v *testcluster.Virtual) {
			v.Joined("d")
			time.Sleep(5 * time.Second)
			var series []string
			for _, metric := range v.Nodes["a"].Metrics() {
				if name, ok := strings.CutPrefix(metric.Name, "gstate_zone_"); ok {
					for _, sample := range metric.Samples {
						series = append(series, fmt.Sprintf("%s{%s}=%v", name, sample.Label, sample.Value))
					}
				}
			}
			if got := strings.Join(series, " "); got != want {
				t.Errorf("%s: got %q, want %q", zones, got, want)
			}
		})
	}
}

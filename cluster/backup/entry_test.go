package backup

import (
	"testing"
)

func TestNamesKeepTheirFormat(t *testing.T) {
	const (
		older = "20270101T000000.000Z-r9-n0-0000000000000003-0000000000000001-0000000000000002.gstate" // by a wrong clock
		newer = "20261226T140000.250Z-r10-n3-0000000000000003-00000000000000ff-0000000000000010.gstate.age"
	)
	entries := entriesOf([]Object{
		{older + ".tmp", 1}, {newer + ".sha256", 2}, {newer, 3}, {"monday.gstate", 4},
		{"20261399T140000.250Z-r11-n3-0000000000000003-00000000000000ff-0000000000000010.gstate", 5},
		{"20261226T140000.250Z-r99999999999999999999-n3-0000000000000003-00000000000000ff-0000000000000010.gstate", 6},
	})
	if len(entries) != 2 || entries[1].Name != "" || entries[1].Verified || entries[1].fileName(false) != older {
		t.Fatalf("entries: %+v", entries)
	}
	if e := entries[0]; e.Object != (Object{newer, 3}) || !e.Verified || e.Revision != 10 || e.Items != 3 || e.Cluster != 3 || e.Source != 255 || e.fileName(true) != newer {
		t.Errorf("the newest is %+v", e)
	}
}

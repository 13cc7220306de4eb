package heaplimit

import (
	"testing"
)

func TestSoftLimitLeavesMoreRoomUnderADataLimit(t *testing.T) {
	for _, test := range []struct{ memory, resident, mapped uint64 }{{16, 8, 8}, {96, 56, 48}, {256, 176, 144}, {4096, 3056, 2544}} {
		if resident, mapped := softLimit(test.memory<<20, false)>>20, softLimit(test.memory<<20, true)>>20; resident != test.resident || mapped != test.mapped {
			t.Errorf("with %d MiB: the limits are %d and %d MiB, want %+v", test.memory, resident, mapped, test)
		}
	}
}

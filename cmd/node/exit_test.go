package main

import "testing"

// Scripts depend on these numbers.
func TestExitStatusesKeepTheirNumbers(t *testing.T) {
	for want, got := range []int{
		exitOK, exitError, exitUsage, exitNotFound, exitExists, exitConflict, exitUnavailable, exitUnknown, exitWrongKind, exitNotApplied,
		exitForbidden,
	} {
		if got != want {
			t.Errorf("the exit status that was %d is %d", want, got)
		}
	}
}

package cli

import "testing"

// Scripts depend on these numbers.
func TestExitStatusesKeepTheirNumbers(t *testing.T) {
	for want, got := range []int{
		ExitOK, ExitError, ExitUsage, ExitNotFound, ExitExists, ExitConflict, ExitUnavailable, ExitUnknown, ExitWrongKind, ExitNotApplied,
		ExitForbidden,
	} {
		if got != want {
			t.Errorf("the exit status that was %d is %d", want, got)
		}
	}
}

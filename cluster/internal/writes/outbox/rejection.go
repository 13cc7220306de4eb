package outbox

import (
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
)

// RejectionOf returns the cause of a write's rejection, or nil, where its command is not at hand.
//
// For full disks the cause matches ErrBusy, as the writer's own error does. It also matches ErrQuota,
// which earlier releases reported, so /v1/outcome keeps its error code.
func RejectionOf(answer fsm.Answer) error {
	if answer.Code != fsm.CodeQuota {
		return answer.Code.Err() // Explain would allocate for every conflict
	}
	if quota, ok := errors.AsType[*fsm.QuotaError](answer.Explain(fsm.Transaction{})); ok && quota.What == fsm.QuotaDisk {
		return fmt.Errorf("%w: %w: %v", errs.ErrBusy, fsm.ErrQuota, quota)
	}
	return fsm.ErrQuota
}

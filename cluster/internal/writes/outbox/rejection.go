package outbox

import (
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
)

// RejectionOf returns the cause of a write's rejection, or nil, where its command is not at hand.
//
// For full disks the cause matches ErrBusy, as the writer's own error does. It also matches ErrQuota,
// which earlier releases reported, so /v1/outcome keeps its error code.
func RejectionOf(answer protocol.Answer) error {
	if answer.Code != protocol.CodeQuota {
		return answer.Code.Err() // Explain would allocate for every conflict
	}
	if quota, ok := errors.AsType[*protocol.QuotaError](answer.Explain(protocol.Transaction{})); ok && quota.What == protocol.QuotaDisk {
		return fmt.Errorf("%w: %w: %v", errs.ErrBusy, protocol.ErrQuota, quota)
	}
	return protocol.ErrQuota
}

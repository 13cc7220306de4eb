package account

import (
	"fmt"

	"example.com/gstate/tree"
)

// alwaysAttempted is the bound up to which a query runs even on a node with a smaller capacity. It
// covers the bound of a query that only the work limit restricts, which is far too high for most.
const alwaysAttempted = 128 << 20

// CheckBound returns an error that matches ErrTooLarge if a query that may take the given number of
// bytes is too large to attempt. [Job.Reserve] would let it overdraw the account by any amount.
func (j *Job) CheckBound(bytes int64) error {
	if j == nil || bytes <= max(j.account.fullCapacity, alwaysAttempted) {
		return nil
	}
	return fmt.Errorf("%w: the query may need %d bytes of memory, and this node has %d for all requests; select less",
		tree.ErrTooLarge, bytes, j.account.fullCapacity)
}

package recipe

import (
	"errors"
	"slices"

	"example.com/gstate/cluster"
)

// inBatches calls write for consecutive batches of at most size items, and returns the first error that it cannot avoid.
// It halves the size after cluster.ErrTooLarge, because the cluster's settings may allow few operations in a write, and
// after any of the errors in also.
func inBatches[T any](items []T, size int, write func(batch []T) error, also ...error) error {
	for len(items) > 0 {
		size = min(size, len(items))
		switch err := write(items[:size]); {
		case err == nil:
			items = items[size:]
		case size > 1 && (errors.Is(err, cluster.ErrTooLarge) || slices.ContainsFunc(also, func(cause error) bool { return errors.Is(err, cause) })):
			size /= 2
		default:
			return err
		}
	}
	return nil
}

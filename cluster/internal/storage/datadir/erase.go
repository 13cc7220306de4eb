package datadir

import (
	"os"
	"path/filepath"
)

// Step runs one part of an erasure, during which appends may have to wait, and then lets them catch up. It
// returns the part's error, or an error instead of running the part if the erasure must end.
type Step func(part func() error) error

// Eraser is a log store whose files keep the bytes of deleted entries.
type Eraser interface {
	// EraseDeleted removes from the files all entries that were deleted before the call. The log stays in use
	// meanwhile, and a crash or an error loses no entry. The call must return before the store is closed.
	EraseDeleted(step Step) error
}

// EraseDeleted calls the method of that name if store is an Eraser.
func EraseDeleted(store any, step Step) error {
	eraser, ok := store.(Eraser)
	if !ok {
		return nil
	}
	return eraser.EraseDeleted(step)
}

// EraseDiverged deletes the data that SetAsideDiverged has left in dir.
func EraseDiverged(dir string) error { return os.RemoveAll(filepath.Join(dir, PreviousDivergenceDir)) }

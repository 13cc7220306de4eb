package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"example.com/gstate/cluster/internal/shared/errs"
)

// supersededFile marks the data of a cluster that has met an older one, and holds the reason as
// text. Without it, a supervisor that restarts the members would let them accept writes again.
const supersededFile = "superseded"

// MarkSuperseded keeps the data directory from being opened again. It does nothing for a node
// without one.
func (s *IdentityStore) MarkSuperseded(reason error) error {
	if s.dir == "" {
		return nil
	}
	text := strings.TrimPrefix(reason.Error(), errs.ErrWrongIdentity.Error()+": ")
	return WriteFile(filepath.Join(s.dir, supersededFile), []byte(text+"\n"))
}

// CheckNotSuperseded returns the reason that MarkSuperseded has stored in dir, or nil.
func CheckNotSuperseded(dir string) error {
	path := filepath.Join(dir, supersededFile)
	text, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("data directory: %w", err)
	}
	return fmt.Errorf("%w: according to %s, %s; if the older cluster is gone for good, keep the directory and delete only that file", errs.ErrWrongIdentity, path, strings.TrimSpace(string(text)))
}

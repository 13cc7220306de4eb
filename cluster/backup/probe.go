package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"strings"
	"time"
)

// probeDeleteTimeout bounds the deletion of a probe, which continues when the node stops.
const probeDeleteTimeout = time.Second

// mountable is implemented by [Dir] and by the stores that embed it. Only such a store looks empty when
// it is absent. A server that responds with an empty listing has been reached.
type mountable interface{ mountable() }

func (Dir) mountable() {}

// probeName returns the name of a hidden file, which an empty store may contain. Each probe has a new
// name, because an NFS client caches that a name does not exist.
func probeName(probe uint64) string { return fmt.Sprintf(".gstate-probe-%016x", probe) }

// PutProbe writes a hidden, empty file into a store that is or embeds a [Dir], and returns the number
// that identifies the file. If [Archive.FindProbe] finds it on another machine, both machines share the
// directory. PutProbe returns 0 with an error, and for other stores, to which it writes nothing.
//
// It is exported for gstate's own packages. Nodes with cluster.BackupConfig.RestoreFrom test their store themselves.
func (a *Archive) PutProbe(ctx context.Context) (probe uint64, _ error) {
	if _, ok := a.Store.(mountable); !ok {
		return 0, nil
	}
	t := newTransfer(ctx)
	defer t.end()
	probe = rand.Uint64() | 1
	if err := a.Store.Put(t.ctx, probeName(probe), strings.NewReader("")); err != nil {
		a.DeleteProbe(ctx, probe)
		return 0, t.explain("writing a probe file", err)
	}
	return probe, nil
}

// FindProbe returns an error unless the store holds the file of [Archive.PutProbe], or probe is 0.
//
// It is exported for gstate's own packages.
func (a *Archive) FindProbe(ctx context.Context, probe uint64) error {
	if probe == 0 {
		return nil
	}
	_, err := a.get(ctx, probeName(probe), func(io.Reader) {})
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the members do not share the directory, because the probe file %s is missing: mount the same volume on every member", a.Locate(probeName(probe)))
	}
	return err
}

// DeleteProbe tries to delete the file of [Archive.PutProbe], even if ctx is done. A file that remains
// does not keep the store from being empty.
//
// It is exported for gstate's own packages.
func (a *Archive) DeleteProbe(ctx context.Context, probe uint64) {
	if probe != 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeDeleteTimeout)
		defer cancel()
		_ = a.Store.Delete(ctx, probeName(probe))
	}
}

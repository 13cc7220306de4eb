package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Browser is implemented by a [Store] that is one directory in a hierarchy. It lets an [Archive] tell
// an empty store from a location that is a level above or below the backups.
type Browser interface {
	// Browse returns the names in a directory, of which those of subdirectories end in a slash. dir is
	// "." for the store itself, the name of a subdirectory, "..", "../.." and so on. Browse may return
	// only the first few thousand names. The error matches [fs.ErrNotExist] above the root, and
	// [fs.ErrPermission] if access is denied.
	Browse(ctx context.Context, dir string) ([]string, error)
}

// maxAncestors bounds the search for backups above a store.
const maxAncestors = 32

// volumeDirectories are created by file systems and file servers on an empty volume.
var volumeDirectories = []string{"lost+found/", "System Volume Information/", "$RECYCLE.BIN/", "#recycle/", "#snapshot/", "@eaDir/"}

// backupInName also matches the temporary names under which tools such as rsync copy a backup.
var backupInName = regexp.MustCompile(`\d{8}T\d{6}\.\d{3}Z-r\d+-n\d+-`)

// isIncidental reports whether an empty store may contain the name.
func isIncidental(name string) bool {
	return strings.HasPrefix(name, ".") && !backupInName.MatchString(name) || slices.Contains(volumeDirectories, name)
}

// Newest returns the newest backup that Load would try, without reading it. If there is none, the error
// matches [ErrEmpty] under the same conditions as that of Load, and otherwise says what the store holds.
func (a *Archive) Newest(ctx context.Context) (Entry, error) {
	entries, err := a.candidates(ctx)
	if err != nil {
		return Entry{}, err
	}
	return entries[0], nil
}

// whyNoBackup returns ErrEmpty, or the reason that a store whose objects include no backup is not empty.
func (a *Archive) whyNoBackup(ctx context.Context, objects []Object) error {
	var names []string
	for _, object := range objects {
		names = append(names, object.Name)
	}
	t := newTransfer(ctx)
	defer t.end()
	if browser, ok := a.Store.(Browser); ok {
		all, err := browser.Browse(t.ctx, ".")
		if err == nil {
			names = append(names, all...)
			err = a.checkNearby(t.ctx, browser, all)
		}
		if err != nil {
			return t.explain("the store has no automatic backup", err)
		}
	}
	switch i := slices.IndexFunc(names, func(name string) bool { return !isIncidental(name) }); {
	case i < 0:
		return ErrEmpty
	case backupInName.MatchString(names[i]):
		return fmt.Errorf("the store holds no automatic backup, but %q, which is part of an unfinished upload or copy: complete the copy, or delete that file", names[i])
	default:
		return fmt.Errorf("the store holds %q but no automatic backup: name a backup file, or use an empty store", names[i])
	}
}

// checkNearby returns an error if there are backups in one of the store's subdirectories, which are
// among names, or in its parent. Further above, only those of the preferred cluster count.
func (a *Archive) checkNearby(ctx context.Context, browser Browser, names []string) error {
	check := func(dir string, anyCluster bool) error {
		names, err := browser.Browse(ctx, dir)
		if errors.Is(err, fs.ErrPermission) {
			return nil // access is often granted to the store alone
		}
		var objects []Object
		for _, name := range names {
			objects = append(objects, Object{Name: name})
		}
		if slices.ContainsFunc(entriesOf(objects), func(e Entry) bool { return anyCluster || e.Cluster == a.Prefer }) {
			return fmt.Errorf("there are backups in %s: name that location instead", a.Locate(dir))
		}
		return err
	}
	// A visible subdirectory keeps the store from being empty anyway, so a few suffice for the message.
	visible := 0
	for _, name := range names {
		if !strings.HasSuffix(name, "/") {
			continue
		}
		if !isIncidental(name) {
			if visible++; visible > 16 {
				continue
			}
		}
		if err := check(name, true); err != nil {
			return err
		}
	}
	for dir, level := "..", 1; level <= maxAncestors; dir, level = path.Join(dir, ".."), level+1 {
		if err := check(dir, level == 1); errors.Is(err, fs.ErrNotExist) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

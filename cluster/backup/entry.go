package backup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Entry describes an automatic backup. Its name holds all of this, so that a node can manage
// backups that it cannot decrypt.
type Entry struct {
	// Object is the backup itself. Its Name is empty if only remnants are left.
	Object
	// Time is when the backup was taken, to the millisecond.
	Time time.Time
	// Revision and Items describe the backup's tree.
	Revision uint64
	Items    int
	// Cluster is a hash of the name of the cluster that took the backup, and Source identifies its bootstrap.
	// Settings is a hash of what can change without a new revision: lifetimes, quotas and encryption keys.
	Cluster, Source, Settings uint64
	// Verified reports that the backup was read back after its upload.
	Verified bool

	// objects names all objects of the backup, including remnants.
	objects []string
}

const (
	timeLayout = "20060102T150405.000Z"
	// checksumSuffix names the object that is written after a backup was read back. It has the format
	// of sha256sum.
	checksumSuffix = ".sha256"
)

var namePattern = regexp.MustCompile(`^((\d{8}T\d{6}\.\d{3}Z)-r(\d+)-n(\d+)-([0-9a-f]{16})-([0-9a-f]{16})-([0-9a-f]{16})\.gstate(?:\.age)?)(\.sha256)?(\.tmp)?$`)

func (e Entry) fileName(encrypted bool) string {
	name := fmt.Sprintf("%s-r%d-n%d-%016x-%016x-%016x.gstate", e.Time.UTC().Format(timeLayout), e.Revision, e.Items, e.Cluster, e.Source, e.Settings)
	if encrypted {
		name += ".age"
	}
	return name
}

// entriesOf returns the backups among objects, the newest first. Revisions decide the order, because
// they increase across restores and do not depend on the leaders' clocks.
func entriesOf(objects []Object) []Entry {
	var entries []Entry
	places := map[string]int{}
	for _, object := range objects {
		m := namePattern.FindStringSubmatch(object.Name)
		if m == nil {
			continue
		}
		if _, seen := places[m[1]]; !seen {
			var e Entry
			var failures [6]error
			e.Time, failures[0] = time.Parse(timeLayout, m[2])
			e.Revision, failures[1] = strconv.ParseUint(m[3], 10, 64)
			e.Items, failures[2] = strconv.Atoi(m[4])
			e.Cluster, failures[3] = strconv.ParseUint(m[5], 16, 64)
			e.Source, failures[4] = strconv.ParseUint(m[6], 16, 64)
			e.Settings, failures[5] = strconv.ParseUint(m[7], 16, 64)
			if cmp.Or(failures[:]...) != nil {
				continue
			}
			places[m[1]], entries = len(entries), append(entries, e)
		}
		e := &entries[places[m[1]]]
		if e.objects = append(e.objects, object.Name); object.Name == m[1] {
			e.Object = object
		}
	}
	for i, e := range entries {
		entries[i].Verified = e.Name != "" && slices.Contains(e.objects, e.Name+checksumSuffix)
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(cmp.Compare(b.Revision, a.Revision), b.Time.Compare(a.Time)) })
	return entries
}

// rivalOf returns a backup that another cluster of the same name took after the cluster of entries[0] took its
// last. The two clusters then ran side by side, as when a member that had lost its disk restored a backup by
// accident, and a higher revision does not mean newer data.
//
// A later time can also come from a wrong clock. A backup is therefore no rival if it is dated after now, or if
// it precedes the restore that began the cluster of entries[0], which raised the revision to the time in microseconds.
func rivalOf(entries []Entry, now time.Time) (rival Entry, found bool) {
	first, last := entries[0], time.UnixMicro(int64(entries[0].Revision))
	for _, e := range entries {
		if e.Source == first.Source && e.Time.After(last) {
			last = e.Time
		}
	}
	for _, e := range entries {
		if e.Cluster == first.Cluster && e.Verified && e.Time.After(last) && !e.Time.After(now) {
			return e, true
		}
	}
	return Entry{}, false
}

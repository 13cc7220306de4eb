// Package reread keeps the content of a small file current, for callers that need it on every request.
package reread

import (
	"io/fs"
	"os"
	"time"
)

const (
	// clockTick bounds the resolution of the kernel's file times. Two writes within one tick can leave
	// the same attributes, so the attributes identify only content that was read a tick after they appeared.
	clockTick = 50 * time.Millisecond
	// maxAge bounds the delay for a change that the attributes do not show: some file systems have no
	// change time, round it to seconds, or cache it.
	maxAge = time.Second
)

// File caches the content of the file at Path, and follows symbolic links on each read. It is not safe for
// concurrent use.
//
// Size and modification time do not identify the content: a new key or hash has the length of the old one,
// and cp -p, rsync and reproducible images set the time. File therefore also compares the inode and its change time.
type File struct {
	Path string

	content string
	// info is from just before the last successful read, or nil.
	info fs.FileInfo
	// seen is when these attributes were first seen, and read is when the last read began.
	seen, read time.Time
}

// Content returns the file's current content. It usually costs one stat call and returns the
// same string as before, which compares in constant time. A pipe or a device is read only once.
func (f *File) Content() (string, error) {
	info, err := os.Stat(f.Path)
	if err != nil {
		return "", err
	}
	if f.info != nil && info.Mode()&(fs.ModeNamedPipe|fs.ModeDevice) != 0 && os.SameFile(f.info, info) {
		return f.content, nil
	}
	now, same := time.Now(), f.info != nil && sameAttributes(f.info, info)
	if same && f.read.Sub(f.seen) >= clockTick && now.Sub(f.read) < maxAge {
		return f.content, nil
	}
	content, err := os.ReadFile(f.Path)
	if err != nil {
		if same { // the read was only a precaution, and the process may be out of descriptors
			return f.content, nil
		}
		return "", err
	}
	if !same {
		f.seen = now
	}
	if f.content != string(content) {
		f.content = string(content)
	}
	f.info, f.read = info, now
	return f.content, nil
}

func sameAttributes(a, b fs.FileInfo) bool {
	return a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && changeTime(a) == changeTime(b) && os.SameFile(a, b)
}

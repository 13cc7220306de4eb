package cli

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/s3"
)

// IsStore reports whether location is a URL or a directory, rather than a file.
func IsStore(location string) bool {
	info, err := os.Stat(location)
	return strings.Contains(location, "://") || err == nil && info.IsDir()
}

// OpenArchive returns the backups at a directory or S3 URL, or the single backup that location names: a
// file, or an object that ends in .gstate or .age. Its errors do not quote a URL, which may hold a secret.
func OpenArchive(location string, cipher backup.Cipher) (_ *backup.Archive, err error) {
	archive := &backup.Archive{Cipher: cipher}
	switch object, query, _ := strings.Cut(location, "?"); {
	case strings.HasPrefix(location, "s3://"):
		if prefix, name := path.Split(object); prefix != "s3://" && (path.Ext(name) == ".gstate" || path.Ext(name) == ".age") {
			location, archive.Name = prefix+"?"+query, name
		}
		archive.Store, err = s3.Open(location, os.Getenv)
	case strings.Contains(location, "://"):
		err = errors.New("want a path or s3://bucket/prefix; the URL of an S3 server belongs in AWS_ENDPOINT_URL")
	default:
		if info, err := os.Stat(location); err == nil && !info.IsDir() {
			location, archive.Name = filepath.Dir(location), filepath.Base(location)
		}
		archive.Store = backup.Dir(location)
	}
	return archive, err
}

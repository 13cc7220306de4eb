// Package full has the parts of a node's configuration that need large modules: backups in S3, encrypted
// backups, and the log storage of package cluster/wal. They are separate from package service, so that a
// service without them stays small.
package full

import (
	"os"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/cluster/backup/s3"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/wal"
)

// Extensions returns all extensions, with which [service.ConfigFromEnv] accepts what gstate run accepts.
func Extensions() service.Extensions {
	return service.Extensions{
		WAL:    wal.Storage,
		OpenS3: func(url string) (backup.Store, error) { return s3.Open(url, os.Getenv) },
		LoadKeys: func(recipients []string, identityFile string) (backup.Cipher, error) {
			return agekeys.Load(recipients, identityFile)
		},
	}
}

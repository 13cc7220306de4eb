package nodeflags

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
)

type backupFlags struct {
	to, from, identity string
	recipients         []string
	recent, daily      uint16
	// mismatched reports that the identity belongs to none of the recipients.
	mismatched bool
}

func (b *backupFlags) register(flags *pflag.FlagSet, config *cluster.BackupConfig) {
	flags.StringVar(&b.to, "backup-to", "", "`store` for automatic backups: a directory that all members share, or s3://bucket/prefix")
	flags.DurationVar(&config.Every, "backup-every", cluster.DefaultBackupEvery, "interval between automatic backups, at least 100ms; an unchanged state is skipped")
	flags.Uint16Var(&b.recent, "backup-keep", backup.DefaultRecent, "`number` of recent backups to keep")
	flags.Uint16Var(&b.daily, "backup-keep-daily", backup.DefaultDaily, "`number` of days whose last backup is kept too")
	flags.StringSliceVar(&b.recipients, "backup-recipient", nil, "age public `key`s to which backups are encrypted")
	flags.StringVar(&b.from, "restore-from", "", "`store` or backup that a new cluster restores before it is ready; ignored once the cluster has data")
	flags.StringVar(&b.identity, "backup-identity", "", "`file` with the age private key for --restore-from")
}

// openBackups sets the archives of Config, without contacting a store.
func (c *Node) openBackups(extensions Extensions) error {
	b, flags, config := &c.backups, c.flags, &c.Config.Backups
	if config.Every < cluster.MinBackupEvery {
		return fmt.Errorf("%s: want %v or more", Origin(flags, "backup-every"), cluster.MinBackupEvery)
	}
	if b.recent == 0 {
		return fmt.Errorf("%s: want 1 or more", Origin(flags, "backup-keep"))
	}
	keys, err := c.loadKeys(extensions)
	if err != nil {
		return err
	}
	if b.from != "" {
		config.RestoreFrom, err = extensions.OpenArchive(b.from, keys)
		if err != nil {
			return fmt.Errorf("%s: %w", Origin(flags, "restore-from"), err)
		}
	}
	if b.to == "" {
		return nil
	}
	config.To, err = extensions.OpenArchive(b.to, keys)
	if err != nil {
		return fmt.Errorf("%s: %w", Origin(flags, "backup-to"), err)
	}
	if config.To.Name != "" {
		return fmt.Errorf("%s: want a directory or a prefix, not a file", Origin(flags, "backup-to"))
	}
	config.To.Recent, config.To.Daily = int(b.recent), cmp.Or(int(b.daily), -1) // the library takes 0 for the default
	return nil
}

// loadKeys returns the cipher of the backups, which may be nil.
func (c *Node) loadKeys(extensions Extensions) (backup.Cipher, error) {
	b := &c.backups
	switch {
	case extensions.LoadKeys != nil:
	case len(b.recipients) > 0 || b.identity != "":
		return nil, c.problem("{backup-recipient} and {backup-identity} %w", errNoExtension)
	default:
		return nil, nil
	}
	keys, err := extensions.LoadKeys(b.recipients, b.identity)
	if pair, ok := keys.(interface{ Mismatched() bool }); ok && err == nil {
		b.mismatched = pair.Mismatched()
	}
	return keys, err
}

// OpenArchive returns the backups at a directory or S3 URL, or the single backup that location names: a
// file, or an object that ends in .gstate or .age. Its errors do not quote a URL, which may hold a secret.
func (e Extensions) OpenArchive(location string, cipher backup.Cipher) (_ *backup.Archive, err error) {
	archive := &backup.Archive{Cipher: cipher}
	switch object, query, _ := strings.Cut(location, "?"); {
	case strings.HasPrefix(location, "s3://") && e.OpenS3 == nil:
		err = fmt.Errorf("backups in S3 %w", errNoExtension)
	case strings.HasPrefix(location, "s3://"):
		if prefix, name := path.Split(object); prefix != "s3://" && (path.Ext(name) == ".gstate" || path.Ext(name) == ".age") {
			location, archive.Name = prefix+"?"+query, name
		}
		archive.Store, err = e.OpenS3(location)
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

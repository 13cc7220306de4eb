package server

import (
	"cmp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/cmd/node/internal/cli"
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
	flags.DurationVar(&config.Every, "backup-every", cluster.DefaultBackupEvery, "interval between backups; an unchanged state is skipped")
	flags.Uint16Var(&b.recent, "backup-keep", backup.DefaultRecent, "`number` of recent backups to keep")
	flags.Uint16Var(&b.daily, "backup-keep-daily", backup.DefaultDaily, "`number` of days whose last backup is kept too")
	flags.StringSliceVar(&b.recipients, "backup-recipient", nil, "age public `key`s to which backups are encrypted")
	flags.StringVar(&b.from, "restore-from", "", "`store` or backup that a new cluster restores before it is ready; ignored once the cluster has data")
	flags.StringVar(&b.identity, "backup-identity", "", "`file` with the age private key for --restore-from")
}

// open sets the archives of config, without contacting a store.
func (b *backupFlags) open(cmd *cobra.Command, config *cluster.BackupConfig) error {
	if config.Every < cluster.MinBackupEvery {
		return cli.Usagef(cmd, "%s: want %v or more", cli.Origin(cmd, "backup-every"), cluster.MinBackupEvery)
	}
	if b.recent == 0 {
		return cli.Usagef(cmd, "%s: want 1 or more", cli.Origin(cmd, "backup-keep"))
	}
	keys, err := agekeys.Load(b.recipients, b.identity)
	if err != nil {
		return cli.Usagef(cmd, "%w", err)
	}
	b.mismatched = keys.Mismatched()
	if b.from != "" {
		if config.RestoreFrom, err = cli.OpenArchive(b.from, keys); err != nil {
			return cli.Usagef(cmd, "%s: %w", cli.Origin(cmd, "restore-from"), err)
		}
	}
	if b.to == "" {
		return nil
	}
	if config.To, err = cli.OpenArchive(b.to, keys); err != nil {
		return cli.Usagef(cmd, "%s: %w", cli.Origin(cmd, "backup-to"), err)
	}
	if config.To.Name != "" {
		return cli.Usagef(cmd, "%s: want a directory or a prefix, not a file", cli.Origin(cmd, "backup-to"))
	}
	config.To.Recent, config.To.Daily = int(b.recent), cmp.Or(int(b.daily), -1) // the library takes 0 for the default
	return nil
}

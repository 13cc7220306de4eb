package commands

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/gunzip"
	"example.com/gstate/internal/serve/nodeflags"
)

// backupFlags holds the flags of the commands that download the whole state.
type backupFlags struct {
	cli.ClientFlags
	// local reads the node's local state, which may be stale.
	local bool
}

func (s *backupFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.local, "local", false, "use the node's local state, which may be stale; needs no quorum if the node has caught up since it started")
	s.RegisterConnection(cmd)
}

// download copies a backup to target, verifies it and returns it.
func download(cmd *cobra.Command, flags *cli.ClientFlags, local bool, target io.Writer) (cluster.Backup, error) {
	nodes, err := flags.Client(cmd)
	if err != nil {
		return cluster.Backup{}, err
	}
	defer nodes.Close()
	source, err := nodes.Backup(cmd.Context(), optionIf(local, client.AllowStale())...)
	if err != nil {
		return cluster.Backup{}, err
	}
	defer source.Close()
	shown := term.NewProgress(cmd.ErrOrStderr(), cmd.Name())
	defer shown.End()
	return cluster.ReadBackup(io.TeeReader(source, io.MultiWriter(target, shown)))
}

func optionIf(set bool, option client.Option) []client.Option {
	if set {
		return []client.Option{option}
	}
	return nil
}

func newBackupCommand() *cobra.Command {
	var flags backupFlags
	cmd := &cobra.Command{
		Use:   "backup FILE|-",
		Short: "Save the state of a running cluster to a file",
		Long: `backup saves a consistent copy of the state at one revision while the cluster
keeps running. It contains all items, the remaining time of their leases, the
quotas, and every write acknowledged before the backup started.

FILE appears only after the backup is complete and verified. Use - for
standard output. A pipe or a device is written to directly. --timeout is the
longest time without progress.`,
		Example:           "  node backup monday.gstate",
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var saved cluster.Backup
		err := writeFile(cmd.Context(), args[0], 0o600, term.Unescaped(cmd.OutOrStdout()), func(w io.Writer) (err error) {
			saved, err = download(cmd, &flags.ClientFlags, flags.local, w)
			return err
		})
		if err == nil && !isStdout(args[0]) {
			_, err = fmt.Fprintln(cmd.OutOrStdout(), backupSummary(saved))
		}
		return err
	}
	return cmd
}

func backupSummary(b cluster.Backup) string {
	return fmt.Sprintf("revision %d, %s, digest %v", b.Tree.Revision(), term.Count(b.Tree.Len(), "item"), b.Tree.Digest())
}

// identityFlag names the file with the private keys of encrypted backups.
const identityFlag = "backup-identity"

// storeHelp is the help text shared by the commands that call readBackup.
const storeHelp = `

A backup may also be an s3:// URL. A directory or a prefix stands for its
newest good automatic backup.`

// addIdentityFlag adds the flag that readBackup needs, and returns cmd.
func addIdentityFlag(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().String(identityFlag, "", "`file` with the age private key of an encrypted backup")
	return cmd
}

// foundBackup is a backup and, if it came from a store, its location and why newer ones were skipped.
type foundBackup struct {
	cluster.Backup
	file    string
	skipped []string
}

// readBackup reads, decrypts and verifies a backup: a file, the newest good one in a store, or
// standard input if name is "-".
func readBackup(cmd *cobra.Command, name string) (b foundBackup, _ error) {
	if err := cli.FillFlags(cmd, []string{identityFlag}, nodeflags.FromEnvironment()); err != nil {
		return b, err
	}
	keys, err := agekeys.Load(nil, cmd.Flag(identityFlag).Value.String())
	if err != nil {
		return b, cli.Usagef(cmd, "%w", err)
	}
	if name != "-" && cli.IsStore(name) {
		b, err = readFromStore(cmd, name, keys)
	} else {
		b.Backup, err = readBackupFile(name, cmd.InOrStdin(), keys)
	}
	if errors.Is(err, agekeys.ErrNoIdentity) {
		err = &cli.HintedError{Err: err, Hint: "name the file with the private key in --" + identityFlag}
	} else if err != nil && strings.HasSuffix(name, ".sha256") {
		err = &cli.HintedError{Err: errors.New("a .sha256 file is only the checksum of a backup"), Hint: "give the name without .sha256"}
	}
	return b, err
}

func readFromStore(cmd *cobra.Command, location string, keys *agekeys.Keys) (b foundBackup, _ error) {
	archive, err := cli.Extensions().OpenArchive(location, keys)
	if err != nil {
		return b, cli.Usagef(cmd, "%w", err)
	}
	name, skipped, err := archive.Load(cmd.Context(), func(r io.Reader, _ int64) (err error) {
		b.Backup, err = cluster.ReadBackup(r)
		return err
	})
	for _, reason := range skipped {
		fmt.Fprintln(cmd.ErrOrStderr(), "skipping", term.OneLine(reason))
		b.skipped = append(b.skipped, reason.Error())
	}
	b.file = archive.Locate(name)
	return b, err
}

func readBackupFile(name string, source io.Reader, keys *agekeys.Keys) (b cluster.Backup, _ error) {
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return b, err
		}
		defer file.Close()
		source = file
	}
	source, _, err := gunzip.Open(source) // ReadBackup handles a file that was compressed before its encryption
	if err == nil {
		source, err = keys.Decrypt(source)
	}
	if err == nil {
		b, err = cluster.ReadBackup(source)
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

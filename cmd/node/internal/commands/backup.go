package commands

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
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

func newVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE|-",
		Short: "Check a backup's integrity and print a summary",
		Long: `verify reads a whole backup, as restore would, and prints its revision, item
count and digest. It exits with status 1 if the backup is corrupt or
truncated.` + storeHelp,
		Example:           "  node verify monday.gstate",
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	asJSON := cmd.Flags().Bool(cli.JSONFlag, false, "print the summary as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		b, err := readBackup(cmd, args[0])
		if err != nil {
			return err
		}
		if !*asJSON {
			text := fmt.Sprintf("%s\ntaken %s from cluster %q\n", backupSummary(b.Backup), b.Time.UTC().Format(time.RFC3339), b.Cluster)
			if b.file != "" {
				text += "file " + term.EscapeUnprintable(b.file) + "\n"
			}
			_, err := io.WriteString(cmd.OutOrStdout(), text)
			return err
		}
		return json.NewEncoder(cmd.OutOrStdout()).Encode(struct {
			Revision uint64    `json:"revision"`
			Items    int       `json:"items"`
			Digest   string    `json:"digest"`
			Time     time.Time `json:"time"`
			Cluster  string    `json:"cluster"`
			File     string    `json:"file,omitempty"`
			Skipped  []string  `json:"skipped,omitempty"`
		}{b.Tree.Revision(), b.Tree.Len(), b.Tree.Digest().String(), b.Time.UTC(), b.Cluster, b.file, b.skipped})
	}
	return cmd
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
	if err := cli.FillFlags(cmd, []string{identityFlag}, cli.FromEnvironment()); err != nil {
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
	archive, err := cli.OpenArchive(location, keys)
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
	source, err := keys.Decrypt(source)
	if err == nil {
		b, err = cluster.ReadBackup(source)
	}
	if err != nil {
		return b, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

func newDiffCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "diff OLD NEW",
		Short: "List the items that differ between two backups",
		Long: `diff lists the items that were added (+), removed (-) or changed (~) between
two backups. It exits with status 0 whether or not they differ.` + storeHelp,
		Example:           "  node diff monday.gstate tuesday.gstate",
		Args:              cli.Arguments("OLD", "NEW"),
		ValidArgsFunction: cli.CompleteFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := readBackup(cmd, args[0])
			if err != nil {
				return err
			}
			new, err := readBackup(cmd, args[1])
			if err != nil {
				return err
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			for change := range tree.Diff(old.Tree, new.Tree) {
				if line := differenceText(change); line != "" {
					fmt.Fprintln(out, line)
				}
			}
			return out.Flush()
		},
	}
}

// differenceText formats a change for diff, or returns "" if only metadata changed. Objects and
// arrays are shown without their children, which get separate lines.
func differenceText(change tree.Change) string {
	old, new := shallowText(change.Old), shallowText(change.New)
	path := term.Path(change.Path.String())
	switch {
	case !change.Old.Exists():
		return fmt.Sprintf("+ %s: %s", path, new)
	case !change.New.Exists():
		return fmt.Sprintf("- %s: %s", path, old)
	case old != new:
		return fmt.Sprintf("~ %s: %s -> %s", path, old, new)
	}
	return ""
}

// shallowText formats the value of an item without its children.
func shallowText(i tree.Item) string {
	if i.IsLeaf() {
		return term.EscapeUnprintable(i.Value().String())
	}
	if i.Kind() == tree.Array {
		return "[]"
	}
	return "{}"
}

func newExportCommand() *cobra.Command {
	var flags backupFlags
	cmd := &cobra.Command{
		Use:   "export FILE|-",
		Short: "Save the state as JSON",
		Long: `export saves the state as JSON for other programs, without revisions and
quotas. Integers, floats, byte strings and links keep their types, so import
restores equal values. An array with removed elements is saved without gaps.

JSON has no lifetimes, so an import would make temporary items permanent, and
a held lock would never be released. export therefore leaves out leased,
ephemeral and keep-while items, and reports them on standard error. Use backup
to save them with their lifetimes.`,
		Example: `  node export - | jq .users
  node export monday.json --from monday.gstate`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	from := cmd.Flags().String("from", "", "read the state from this backup `file` instead of a node")
	all := cmd.Flags().Bool("include-temporary", false, "also export leased, ephemeral and keep-while items, as permanent ones")
	gaps := cmd.Flags().Bool("keep-gaps", false, "export an array with removed elements as an object, with its indexes as keys")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		var exported foundBackup
		if *from != "" {
			exported, err = readBackup(cmd, *from)
		} else {
			exported.Backup, err = download(cmd, &flags.ClientFlags, flags.local, io.Discard)
		}
		if err != nil {
			return err
		}
		return export(cmd, args[0], exported.Backup, *all, *gaps)
	}
	return cmd
}

// export writes the items of b to the named output, the temporary ones only if all is set.
func export(cmd *cobra.Command, name string, b cluster.Backup, all, keepGaps bool) error {
	items, temporary := b.Tree, b.Temporary()
	note := "included %s; an import makes them permanent\n"
	if !all {
		edit := items.Edit()
		for _, item := range temporary {
			if err := edit.Delete(item.Path); err != nil {
				return err
			}
		}
		items = edit.Tree()
		note = "left out %s; use backup to keep their lifetimes, or --include-temporary to export them as permanent\n"
	}
	edit := items.Edit()
	if !keepGaps {
		closed, err := closeGaps(edit, items, items.Root(), nil)
		if err != nil {
			return err
		}
		if closed > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "renumbered %s with gaps, and any links to their elements\n", term.Count(closed, "array"))
		}
	}
	if err := writeFile(cmd.Context(), name, 0o600, cmd.OutOrStdout(), edit.Tree().Root().WriteJSON); err != nil {
		return err
	}
	if len(temporary) > 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), note, temporaryText(temporary))
	}
	if isStdout(name) {
		return nil
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "revision %d, %s, digest %v\n", b.Tree.Revision(), term.Count(items.Len(), "item"), items.Digest())
	return err
}

// temporaryText counts temporary items by kind, and names the first few.
func temporaryText(items []cluster.TemporaryItem) string {
	var leased, ephemeral, dependent int
	paths := make([]tree.Path, len(items))
	for i, item := range items {
		switch paths[i] = item.Path; {
		case item.Leased:
			leased++
		case item.Ephemeral:
			ephemeral++
		default:
			dependent++
		}
	}
	slices.SortFunc(paths, func(a, b tree.Path) int { return slices.CompareFunc(a, b, tree.CompareKeys) })
	var names []string
	for _, path := range paths[:min(len(paths), 3)] {
		names = append(names, term.Path(path.String()))
	}
	if len(paths) > len(names) {
		names = append(names, "...")
	}
	return fmt.Sprintf("%d leased, %d ephemeral and %s (%s)", leased, ephemeral, term.Count(dependent, "keep-while item"), strings.Join(names, ", "))
}

// hasGaps reports whether item is an array from which an inner element was removed.
func hasGaps(item tree.Item) bool {
	_, isArray := item.NextIndex()
	return isArray && item.Kind() != tree.Array
}

// closeGaps renumbers the arrays with gaps at and below item, which is at path in t, and the links
// into such arrays. It writes to edit, and returns the number of arrays. JSON could express a gap
// only as an object, which the array operations would reject after an import.
func closeGaps(edit *tree.Edit, t *tree.Tree, item tree.Item, path tree.Path) (closed int, err error) {
	if item.Kind() == tree.Link {
		return 0, edit.Replace(path, tree.LinkValue(renumbered(t, item.Value().Link())))
	}
	for key, child := range item.Children() {
		n, failed := closeGaps(edit, t, child, append(path, key))
		closed, err = closed+n, errors.Join(err, failed)
	}
	if err != nil || !hasGaps(item) {
		return closed, err
	}
	var elements []tree.Value
	array, _ := edit.Get(path)
	for _, element := range array.Children() {
		elements = append(elements, element.Value())
	}
	return closed + 1, edit.Replace(path, tree.ArrayValue(elements...))
}

// renumbered returns where a link's target is once the gaps in t are closed. A link into a gap
// must not come to name the next element, so it gets a key that no element has.
func renumbered(t *tree.Tree, target tree.Path) tree.Path {
	target, parent := slices.Clone(target), t.Root()
	for i, key := range target {
		child, exists := parent.Child(key)
		if hasGaps(parent) {
			if target[i] = strconv.Itoa(parent.Position(key)); !exists {
				target[i] = "removed"
			}
		}
		parent = child
	}
	return target
}

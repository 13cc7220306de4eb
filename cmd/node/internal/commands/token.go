package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/fsync"
)

func newTokenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "token FILE",
		Short: "Create a client token and print its SHA-256 hash",
		Long: `token writes a new token to FILE and prints the token's SHA-256 hash. FILE
must not exist. It is created readable only by its owner, except on Windows,
where it inherits the permissions of its directory. It may also be a pipe;
with /dev/stdout, the hash goes to standard error. The hash is not secret.
Put it in the policy file that 'node run' reads with --policy:

  {
    "ops":     {"certificate": "ops", "may": {"": "admin"}},
    "billing": {"token": "sha256:...",
                "may": {"invoices": "write", "users": "read"}}
  }

The permissions are read, write, declare and admin; each includes the ones
before it. Only clients that build their own recipes need declare.
Reading the past and reverting also need history, which admin includes. Grant
it in a list: "users": ["read", "history"].
A permission covers the item at a path and all its descendants. Everything
else is denied. Nodes reload the policy file when it changes.

To rotate a token, list both hashes: "token": ["sha256:...", "sha256:..."].
Then replace the client's token file, and finally remove the old hash.

With "rate": "100/s", and optionally "burst": 500, each node limits a client's
requests, except those that renew a lease or release a lock.

The client passes the file as --token-file, or the token in GSTATE_TOKEN. It
needs no certificate: its --certs directory holds only a copy of the
cluster's ca.crt.`,
		Example: `  node token billing.token
  node get invoices --token-file billing.token --certs billing`,
		Args: cli.Arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			token, hashOut := policy.NewToken(), cmd.OutOrStdout()
			var err error
			if _, stream, _ := resolveOutput(args[0]); !stream {
				err = writeSecret(args[0], token+"\n")
			} else {
				err = writeFile(cmd.Context(), args[0], 0o600, cmd.OutOrStdout(), writing(token+"\n"))
				if isStdout(args[0]) {
					hashOut = cmd.ErrOrStderr()
				}
			}
			if err == nil {
				_, err = fmt.Fprintln(hashOut, policy.SumOf(token))
			}
			return err
		},
	}
}

// writeSecret durably writes a new file for its owner alone. It does not follow a
// symbolic link, through which another user could have the secret written elsewhere.
func writeSecret(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return &cli.HintedError{Err: err, Hint: "choose another file name, or remove the file if its token is not in use"}
	}
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	dir, _ := filepath.Split(path)
	return fsync.Dir(dir + ".")
}

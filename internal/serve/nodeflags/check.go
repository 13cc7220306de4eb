package nodeflags

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/spf13/pflag"

	"example.com/gstate/internal/setting"
	"example.com/gstate/transport"
)

// check reports the problems of cluster.Config.Validate, and those that only flags can have.
func (c *Node) check() error {
	if c.Certs != "" && c.Plaintext {
		return c.problem("{insecure-plaintext} conflicts with {certs}: remove one of them")
	}
	node := c.Config
	// The library takes 0 for the default, but an operator who writes 0 wants no history, and has to be told how.
	node.HistoryAge, node.HistoryBytes = cmp.Or(node.HistoryAge, -1), cmp.Or(node.HistoryBytes, 1)
	if c.Certs != "" {
		node.Network = transport.TLS{} // the files are loaded later, but a mirror needs no token with TLS
	}
	err := node.Validate()
	if problems, ok := errors.AsType[setting.Problems](err); ok {
		return problems.Spell(c.spelling())
	}
	return err
}

// CheckListenAddresses names the source of a malformed address, which a listener cannot do.
func CheckListenAddresses(flags *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		address := flags.Lookup(name).Value.String()
		_, _, err := net.SplitHostPort(address)
		if strings.Contains(address, "://") {
			err = fmt.Errorf("address %s is a URL", address)
		}
		if address != "" && err != nil {
			return fmt.Errorf("%s: %w: want host:port or a port, such as 127.0.0.1:8001, [::1]:8001 or 8001", Origin(flags, name), err)
		}
	}
	return nil
}

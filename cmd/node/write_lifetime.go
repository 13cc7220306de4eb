package main

import (
	"net/url"
	"time"

	"github.com/spf13/cobra"
)

// lifetimeFlags holds the flags that set an item's lifetime. The node validates them.
type lifetimeFlags struct {
	ttl, ephemeral time.Duration
	owner          string
}

func (l *lifetimeFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.DurationVar(&l.ttl, "ttl", 0, "remove the item after this `duration`, unless the TTL is renewed")
	flags.StringVar(&l.owner, "while", "", "remove the item when its owner, the item at this `path`, is removed")
	flags.DurationVar(&l.ephemeral, "ephemeral", 0,
		"remove the item when the node that handles the write shuts down or is unreachable for this `duration`")
}

// addTo returns query with a parameter added for each flag that was given.
func (l *lifetimeFlags) addTo(cmd *cobra.Command, query url.Values) url.Values {
	for name, text := range map[string]string{"ttl": l.ttl.String(), "ephemeral": l.ephemeral.String(), "while": l.owner} {
		if cmd.Flags().Changed(name) {
			query = withParameter(query, name, text)
		}
	}
	return query
}

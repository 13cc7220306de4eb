package cli

import (
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestMaxTimeoutIsOnlyADefault(t *testing.T) {
	for _, c := range []struct {
		args        []string
		environment string
		want        time.Duration
	}{
		{nil, "", time.Minute},
		{[]string{"--timeout", "3s"}, "", 3 * time.Second},
		{nil, "4s", 4 * time.Second},
	} {
		var flags ClientFlags
		cmd := new(cobra.Command)
		flags.Register(cmd)
		flags.DefaultToMaxTimeout(cmd)
		if c.environment != "" {
			t.Setenv(EnvironmentPrefix+"TIMEOUT", c.environment)
		}
		if err := cmd.ParseFlags(c.args); err != nil {
			t.Fatal(err)
		}
		nodes, err := flags.Client(cmd)
		if err != nil {
			t.Fatal(err)
		}
		if nodes.Close(); nodes.Timeout() != c.want {
			t.Errorf("with the arguments %q and the variable %q, the timeout is %v, want %v", c.args, c.environment, nodes.Timeout(), c.want)
		}
	}
}

package nemesis

import (
	"errors"
	"time"
)

// LoneRestartName is the name of LoneRestart.
const LoneRestartName = "lone-restart"

// LoneRestart kills all nodes and starts only the target, which then gets requests
// without a quorum. The other nodes start when the fault ends.
type LoneRestart struct{ KillAll }

// NewLoneRestart returns the nemesis.
func NewLoneRestart(nodes Nodes) *LoneRestart { return &LoneRestart{*NewKillAll(nodes)} }

// Name returns LoneRestartName.
func (l *LoneRestart) Name() string { return LoneRestartName }

// Start kills all nodes and starts the target.
func (l *LoneRestart) Start(target Target) (string, error) {
	detail, err := l.KillAll.Start(target)
	return detail, errors.Join(err, l.nodes.Start(target.Node))
}

// Lasts leaves the target time to open, and the cluster time for an election afterwards.
func (l *LoneRestart) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 8, period / 4
}

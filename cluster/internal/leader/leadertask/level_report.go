package leadertask

import (
	"context"
	"fmt"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/membership/releases"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
)

// reportInterval is the interval at which a member checks what holds the feature level back.
const reportInterval = 2 * time.Second

// Report updates HeldBack and logs its changes, until the cluster has this node's highest level or ctx is done.
// Every member runs it, because a leader with an older release does not know that a higher level exists.
func (r *Raiser) Report(ctx context.Context) { r.reportBelow(ctx, r.Known) }

// ReportTooOld is like Report, but returns once the cluster accepts writes. A mirror runs it.
func (r *Raiser) ReportTooOld(ctx context.Context) { r.reportBelow(ctx, protocol.MinLevel) }

func (r *Raiser) reportBelow(ctx context.Context, level protocol.Level) {
	for ctxutil.Sleep(ctx, reportInterval) && r.Applied.Level() < level {
		reason := ""
		if r.knowsLevel() {
			members, err := r.pollLevels(ctx)
			if err != nil || ctx.Err() != nil || r.Applied.Level() >= level {
				return
			}
			if reason = r.describeHolders(members); reason == "" && r.Writable() {
				if err := r.check(ctx); err != nil {
					reason = err.Error() // Run logs it
				}
			} else if reason != "" && reason != r.HeldBack() {
				r.Log.Warn("feature level held back", "feature_level", uint64(r.Applied.Level()), "known_level", uint64(r.Known), "reason", reason)
			}
		}
		r.heldBack.Store(reason)
	}
}

// HeldBack returns why the cluster is below this node's highest level, or "" if it is not or the reason is unknown.
func (r *Raiser) HeldBack() string {
	if r.Applied.Level() >= r.Known {
		return ""
	}
	reason, _ := r.heldBack.Load().(string)
	return reason
}

// describeHolders names the members that may not support this node's highest level. It omits the
// network errors, whose text can change with every poll.
func (r *Raiser) describeHolders(members []releases.Response) string {
	if !r.Writable() {
		leader, _, _ := r.Leaders.Current()
		return describeTooOld(members, leader, r.Known)
	}
	var reasons []string
	for _, member := range members {
		if member.Err != nil {
			reasons = append(reasons, fmt.Sprintf("member %s is unreachable (start it, or remove it)", member.ID))
		} else if member.Level < r.Known {
			reasons = append(reasons, olderRelease(member.ID).Error())
		}
	}
	return strings.Join(reasons, "; ")
}

// describeTooOld names the members that keep the cluster below protocol.MinLevel, and says what to do. It returns "" if there are none.
// A leader of an earlier release is among them even if it supports that level, because it waits for more than a quorum.
func describeTooOld(members []releases.Response, leader string, known protocol.Level) string {
	var reasons []string
	olderLeader := ""
	for _, member := range members {
		switch {
		case member.Err != nil:
		case member.Level < protocol.MinLevel:
			reasons = append(reasons, olderRelease(member.ID).Error())
		case member.ID == leader && member.Level < known:
			olderLeader = "leader " + leader + " runs an older release, which keeps the level while a member is down or the state " +
				"exceeds the memory limit; transfer the leadership to an upgraded member"
		}
	}
	if len(reasons) == 0 {
		return olderLeader
	}
	return strings.Join(reasons, "; ") + "; stop all members and mirrors and start them with this release, or upgrade through v0.10.0 and v0.11.0"
}

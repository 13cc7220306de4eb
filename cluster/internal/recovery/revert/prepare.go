package revert

import (
	"context"
	"io"

	"example.com/gstate/fsm/protocol"
)

const (
	// preparations is how often a revert is prepared before it is applied regardless.
	preparations = 3
	// A revert leaves to other writers marginFactor times the revisions that they have taken since it began,
	// and minMargin more. Preparing takes about as long as staging.
	marginFactor, minMargin = 8, 64
)

// submitPrepared stages the revert, has all nodes build the new item in the background, and then applies it.
func (p *Plan) submitPrepared(ctx context.Context, growth uint64, conditions []protocol.Condition) (protocol.Answer, error) {
	r := p.reverter
	began := r.Applied.Tree().Revision()
	parts, err := r.Stager.Stage(ctx, func(w io.Writer) error { return protocol.WriteRevert(w, p.Path, p.operations()) }, func(int64) {})
	if err != nil {
		return protocol.Answer{}, err
	}
	// The items are built for one revision, which other writers must not reach first. Without other writers
	// that is the next one, so that the revert skips none.
	var body []byte
	for range preparations {
		revision, margin := r.Applied.Tree().Revision(), uint64(0)
		if revision > began {
			margin = marginFactor*(revision-began) + minMargin
		}
		floor := min(revision+margin+1, protocol.MaxRestoreFloor)
		if body, err = protocol.EncodeRevert(protocol.Revert{Path: p.Path, Parts: parts, Floor: floor, Memory: growth}, conditions); err == nil {
			err = r.Stager.Prepare(ctx, protocol.KindPrepareRevert, body, func() {})
		}
		if err != nil {
			return protocol.Answer{}, err
		}
		// Some of the margin must remain for the writes in flight.
		if state := r.Applied.State(); state.Tree.Revision() <= revision+margin/4*3 || state.Preparation == nil {
			break
		}
	}
	if err := p.checkNewLeases(ctx); err != nil {
		return protocol.Answer{}, err
	}
	return r.Stager.Commit(ctx, protocol.KindRevert, body)
}

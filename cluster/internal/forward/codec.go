package forward

import (
	"fmt"

	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// The status byte of a response to KindForward.
const (
	forwardOK byte = 0
	// forwardRejected means that the commands were not proposed, for example by a non-leader.
	forwardRejected byte = 1
	// forwardUnknown means that the commands may have been proposed, and the outcome is unknown.
	forwardUnknown byte = 2
)

func encodeForwarded(result propose.Result, err error) []byte {
	if err != nil {
		status := forwardUnknown
		if propose.WasNotProposed(err) {
			status = forwardRejected
		}
		return append([]byte{status}, err.Error()...)
	}
	body := append([]byte{forwardOK}, peer.EncodeNumbers(result.Index, result.Term)...)
	return fsm.AppendAnswers(body, result.Answers)
}

func decodeForwarded(body []byte) (propose.Result, error) {
	if len(body) == 0 {
		return propose.Result{}, fmt.Errorf("%w: empty response from the leader", tree.ErrCorrupt)
	}
	status, rest := body[0], body[1:]
	switch status {
	case forwardOK:
	case forwardRejected:
		return propose.Result{}, propose.NotProposed(fmt.Errorf("rejected by the leader: %s", rest))
	case forwardUnknown:
		return propose.Result{}, fmt.Errorf("the leader could not confirm the commit: %s", rest)
	default:
		return propose.Result{}, fmt.Errorf("%w: unknown status %d in the leader's response", tree.ErrCorrupt, status)
	}
	var result propose.Result
	rest, err := peer.ConsumeNumbers(rest, &result.Index, &result.Term)
	if err != nil {
		return propose.Result{}, err
	}
	result.Answers, err = fsm.DecodeAnswers(rest)
	return result, err
}

package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/tree"
)

// A mirror sends the RPCs of a member, but all of them to its own member. It prefixes each body with the
// ID of the member that it is meant for. Relay lists the few that it may send.

// relayBytes limits the writes that a member relays at once. A mirror retries a rejected batch.
const relayBytes = 64 << 20

// lastReadIndex, as the body of peer.KindReadIndex, asks for the member's last index instead of a new one.
const lastReadIndex = 1

func addressed(id string, body []byte) []byte {
	return append(append(append(make([]byte, 0, 1+len(id)+len(body)), byte(len(id))), id...), body...)
}

// Relay serves a request of a mirror.
func (s *Server) Relay(ctx context.Context, from string, kind transport.Kind, request []byte) ([]byte, error) {
	if len(request) == 0 || len(request) <= int(request[0]) {
		return nil, fmt.Errorf("%w: a mirror's request lacks the member's ID", tree.ErrCorrupt)
	}
	id, body := string(request[1:1+int(request[0])]), request[1+int(request[0]):]
	if !s.Members.Has(id) {
		return nil, fmt.Errorf("%q is not a member", id)
	}
	switch kind {
	case peer.KindForward:
		defer s.relayed.Add(-int64(len(body)))
		if s.relayed.Add(int64(len(body))) > relayBytes {
			return nil, errors.New("the member is busy with the writes of other mirrors")
		}
		return s.Router.Relay(ctx, id, body, checkCommand)
	case peer.KindReadIndex:
		if len(body) == 1 && body[0] == lastReadIndex {
			return s.Reads.RelayLast()
		}
		return s.Reads.Relay(ctx)
	case peer.KindWorkers:
		return s.ServeWorkers(ctx, from, body)
	case peer.KindLevel, peer.KindReport, peer.KindVersion, peer.KindHistory, peer.KindLoad, peer.KindMirrors, peer.KindTurn, peer.KindEndTurn, peer.KindOwnWorkers, peer.KindScheduling:
		return s.Caller.Call(ctx, id, kind, body)
	}
	return nil, fmt.Errorf("a mirror may not send requests of kind %d", kind)
}

// ErrMembership rejects what only a member may do.
var ErrMembership = fmt.Errorf("%w: a mirror cannot change the membership or the leader; send the request to a member", tree.ErrInvalid)

// checkCommand rejects a command that sets the number of voters or the leader zones. Few commands contain
// the names of those settings, so the others are not decoded.
func checkCommand(encoded []byte) error {
	if !bytes.Contains(encoded, []byte("voters")) && !bytes.Contains(encoded, []byte("leader_zones")) {
		return nil
	}
	if command, err := protocol.DecodeCommand(encoded); err == nil && (command.SetsVoters() || command.SetsLeaderZones()) {
		return ErrMembership
	}
	return nil
}

package bootstrap

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/transport"
)

// joinListener receives announcements for a node that cannot join. That node may be a member that
// has lost its disk, and whose join addresses all belong to members that have left since.
type joinListener struct {
	client    *JoinClient
	transport *transport.Transport
	announced atomic.Pointer[[]string]
}

// listen starts listening, unless it already has. A failure is not an error: the announcements are
// optional, and the node reports the failure when it opens its real transport.
func (l *joinListener) listen(ctx context.Context) {
	if l.transport != nil || l.client.Listen == "" {
		return
	}
	// This is nobody's cluster ID, so only guest requests are accepted. The members log it.
	opened, err := transport.Open(ctx, transport.Config{
		Network: l.client.Network, Listen: l.client.Listen, Cluster: "none yet: it is waiting to join", ID: l.client.Self,
		Resolve: func(string) (string, bool) { return "", false },
	})
	if err == nil {
		l.transport = opened
		opened.HandleGuests(peer.KindAnnounce, l.serveAnnouncement)
		opened.HandleGuests(peer.KindOrigin, func(context.Context, string, []byte) ([]byte, error) { return json.Marshal(origin{}) })
	}
}

func (l *joinListener) serveAnnouncement(_ context.Context, from string, body []byte) ([]byte, error) {
	var a announcement
	if err := json.Unmarshal(body, &a); err != nil {
		return nil, err
	}
	self := l.client.Self
	if a.To == self && strings.HasPrefix(a.ClusterID, l.client.Cluster+"/") && slices.Contains(a.Members, self) && slices.Contains(a.Members, from) {
		maps.DeleteFunc(a.Addresses, func(id, address string) bool {
			return id == self || !slices.Contains(a.Members, id) || membership.CheckAddress(address) != nil
		})
		l.announced.Store(new(slices.Sorted(maps.Values(a.Addresses))))
	}
	return json.Marshal(origin{})
}

// addTo appends the announced addresses that are not among the given ones.
func (l *joinListener) addTo(addresses []string) []string {
	announced := l.announced.Load()
	if announced == nil {
		return addresses
	}
	unknown := slices.DeleteFunc(slices.Clone(*announced), func(address string) bool { return slices.Contains(addresses, address) })
	return slices.Concat(addresses, unknown)
}

func (l *joinListener) close() {
	if l.transport != nil {
		_ = l.transport.Close() // an address that stays in use fails the node's own listener
	}
}

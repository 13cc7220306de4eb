package testcluster

import (
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
)

// JoinToken is the token that WithToken and Join set.
const JoinToken = "the secret of this cluster"

// WithToken sets the join token, so that members admit new nodes.
func WithToken(cfg *cluster.Config) { cfg.JoinToken = JoinToken }

// Join starts a node that joins through the addresses of all other nodes.
func (v *Virtual) Join(id string, tune ...func(*cluster.Config)) *cluster.Node {
	v.T.Helper()
	former := v.Tune
	defer func() { v.Tune = former }()
	v.Tune = func(cfg *cluster.Config) {
		if former != nil {
			former(cfg)
		}
		cfg.Peers, cfg.Advertise, cfg.JoinToken = nil, id+":7000", JoinToken
		for _, peer := range v.Peers {
			cfg.Join = append(cfg.Join, peer.Address)
		}
		for _, f := range tune {
			f(cfg)
		}
	}
	return v.Start(id)
}

// Joined is like Join, but waits until the node is ready.
func (v *Virtual) Joined(id string, tune ...func(*cluster.Config)) *cluster.Node {
	v.T.Helper()
	node := v.Join(id, tune...)
	if err := node.WaitReady(Within(v.T, time.Minute)); err != nil {
		v.T.Fatal(err)
	}
	return node
}

// Suffrage lists the members that a node reports, with a star for each voter.
func Suffrage(node *cluster.Node) string {
	var ids []string
	for _, member := range node.Members() {
		if member.Voter {
			member.ID += "*"
		}
		ids = append(ids, member.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// Addresses returns the members' addresses that a node reports, by ID.
func Addresses(node *cluster.Node) map[string]string {
	found := make(map[string]string)
	for _, member := range node.Members() {
		found[member.ID] = member.Address
	}
	return found
}

// AwaitMembers waits until all open nodes report the members in want.
func (v *Virtual) AwaitMembers(want string) {
	v.T.Helper()
	var got []string
	for range 600 {
		got = nil
		for id, node := range v.Nodes {
			if reported := Suffrage(node); reported != want {
				got = append(got, id+" reports "+reported)
			}
		}
		if len(got) == 0 {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	v.T.Fatalf("after a minute %s, want %s", strings.Join(got, ", "), want)
}

package main

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// errNoSession means that the token is unknown or its session has expired.
var errNoSession = errors.New("no session")

// quorumWait is how long a lookup waits for the other instances.
const quorumWait = 3 * time.Second

// session is the shared state of one login.
type session struct {
	User string `json:"user"`
	// Expires ends the session. The TTL only removes it, because TTLs pause during an outage.
	Expires time.Time `json:"expires"`
}

// store holds the sessions of all instances. An unused session expires after at
// most the idle time, and after no less than half of it.
type store struct {
	node *cluster.Node
	idle time.Duration
}

// at returns the handle of a session. The key is a hash of the token, so that
// reading the state does not reveal tokens.
func (s store) at(token string) cluster.Ref[session] {
	sum := sha256.Sum256([]byte(token))
	return cluster.NewRef[session](s.node, tree.Path{"sessions", hex.EncodeToString(sum[:])}).WithTTL(s.idle)
}

// open creates a session and returns its token.
func (s store) open(ctx context.Context, user string) (token string, err error) {
	token = rand.Text()
	_, err = s.at(token).Insert(ctx, session{User: user, Expires: time.Now().Add(s.idle)})
	return token, err
}

// find returns the session for a token and extends its lifetime.
func (s store) find(ctx context.Context, token string) (session, error) {
	if token == "" {
		return session{}, errNoSession
	}
	ctx, cancel := context.WithTimeout(ctx, quorumWait)
	defer cancel()
	ref := s.at(token)
	// Get could miss a login or a logout that another instance handled a moment ago.
	found, err := ref.Read(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		// Without a quorum, known users stay logged in until their sessions expire, at the risk of missing a logout.
		if local, _ := ref.Get(); isValid(local) {
			return local.Value, nil
		}
	}
	if err != nil {
		return session{}, err
	}
	if !isValid(found) || !s.renew(ctx, ref, found.Value) {
		return session{}, errNoSession
	}
	return found.Value, nil
}

func isValid(found cluster.Entry[session]) bool {
	return found.Exists && time.Now().Before(found.Value.Expires)
}

// renew extends the session once half of the idle time has passed, so most requests
// write nothing. It reports false if the session has just been deleted. After any other
// error, the session keeps its expiry time.
func (s store) renew(ctx context.Context, ref cluster.Ref[session], found session) bool {
	if time.Until(found.Expires) > s.idle/2 {
		return true
	}
	_, err := ref.Update(ctx, func(current session) (session, error) {
		current.Expires = time.Now().Add(s.idle)
		return current, nil
	})
	return !errors.Is(err, cluster.ErrNotFound)
}

// end deletes a session. It succeeds if the session does not exist.
func (s store) end(ctx context.Context, token string) error {
	_, err := s.at(token).Delete(ctx)
	return err
}

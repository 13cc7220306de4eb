package client_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

// This test uses real connections, for TLS and for the progress responses.
func TestBackupAndRestoreOverTLSWithAToken(t *testing.T) {
	ctx, path := t.Context(), tree.Path{"n"}
	node, stop := openNode(ctx)
	defer stop()
	server := httptest.NewTLSServer(web.Handler(node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return true }, nil
	}}))
	defer server.Close()
	connect := func(token string, config *tls.Config) *client.Client {
		nodes, err := client.New(client.Config{Addresses: []string{server.Listener.Addr().String()}, Token: token, TLS: config})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(nodes.Close)
		return nodes
	}
	trusted := server.Client().Transport.(*http.Transport).TLSClientConfig
	nodes := connect("secret", trusted)
	for caller, want := range map[*client.Client]error{
		connect("wrong", trusted): client.ErrUnauthenticated, connect("secret", nil): client.ErrHTTPSRequired, connect("secret", new(tls.Config)): client.ErrNotSent, nodes: nil,
	} {
		if _, err := caller.Set(ctx, path, 1); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	source, err := nodes.Backup(ctx)
	if err != nil {
		t.Fatal(err)
	}
	backup, readErr := io.ReadAll(source)
	if _, err := nodes.Set(ctx, path, 2); errors.Join(err, readErr, source.Close()) != nil {
		t.Fatal(err, readErr)
	}
	if _, err := nodes.Restore(ctx, bytes.NewReader(backup), int64(len(backup)), client.IfEmpty()); !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "not empty") {
		t.Errorf("restore if empty: %v", err)
	}
	_, err = nodes.Restore(ctx, bytes.NewReader(backup), int64(len(backup)), client.DryRun())
	if item, _ := nodes.Get(ctx, path); err != nil || string(item.Value) != "2" {
		t.Errorf("a dry run left %s, error %v", item.Value, err)
	}
	var complete atomic.Bool
	revision, err := nodes.Restore(ctx, bytes.NewReader(backup), int64(len(backup)), client.OnProgress(func(arrived, total int64) { complete.Store(arrived == total) }))
	if item, _ := nodes.Get(ctx, path); err != nil || !complete.Load() || string(item.Value) != "1" || item.Revision != revision {
		t.Errorf("restored %+v at revision %d, progress complete %v, error %v", item, revision, complete.Load(), err)
	}
}

package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"example.com/gstate/transport/certs"
)

// openForMirrors returns the address of a node that echoes its mirrors' requests. A request of
// kind 1 from a member would panic.
func openForMirrors(t *testing.T, network Network, tokens ...string) string {
	t.Helper()
	node, err := Open(t.Context(), Config{ID: "a", Cluster: "c/1", Listen: "127.0.0.1:0", Network: network, MaxConns: 1, Resolve: func(string) (string, bool) { return "", false }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	node.Handle(1, func(context.Context, string, []byte) ([]byte, error) {
		panic("a mirror has reached a member's handler")
	})
	node.ServeMirrors(MirrorService{
		Cluster: "c", Tokens: tokens,
		Feed: func(_ context.Context, from string, c net.Conn) { _, _ = io.WriteString(c, from) },
		Call: func(_ context.Context, _ string, _ Kind, body []byte) ([]byte, error) { return body, nil },
	})
	return node.Addr().String()
}

// tryMirror uses both connections of a mirror.
func tryMirror(t *testing.T, address string, cfg MirrorConfig) error {
	t.Helper()
	m, err := OpenMirror(cfg)
	if err != nil {
		return err
	}
	t.Cleanup(func() { m.Close() })
	response, callErr := m.Call(t.Context(), address, 1, []byte("echo"))
	feed, err := m.Subscribe(t.Context(), address)
	if (err == nil) != (callErr == nil) {
		t.Fatalf("the feed has %v, the call %v", err, callErr)
	}
	if err == nil {
		if greeting, _ := io.ReadAll(feed); string(greeting) != cfg.ID || string(response) != "echo" {
			t.Errorf("got %q and %q", greeting, response)
		}
	}
	return err
}

func TestMirrorNeedsATokenWithoutTLS(t *testing.T) {
	address := openForMirrors(t, nil, "", "one", "two")
	for _, test := range []struct {
		cluster, token string
		want           error
	}{{"c", "one", nil}, {"c", "two", nil}, {"c", "", ErrUnknownPeer}, {"other", "wrong", ErrUnknownPeer}, {"other", "one", ErrWrongCluster}, {"", "one", ErrConfig}} {
		if err := tryMirror(t, address, MirrorConfig{ID: "m", Cluster: test.cluster, Token: test.token}); !errors.Is(err, test.want) {
			t.Errorf("%+v: %v", test, err)
		}
	}
}

func TestLineEndingOfAMirrorTokenIsIgnored(t *testing.T) {
	address := openForMirrors(t, nil, "", "\n", "typed", "file\n")
	for token, want := range map[string]error{
		"typed\n": nil, "typed\r\n": nil, "file": nil, "file\n": nil, "file\r": nil, "": ErrUnknownPeer, "\r\n": ErrUnknownPeer, "file\nx": ErrUnknownPeer,
	} {
		if err := tryMirror(t, address, MirrorConfig{ID: "m", Cluster: "c", Token: token}); !errors.Is(err, want) {
			t.Errorf("%q: %v", token, err)
		}
	}
}

func TestMirrorCertificateOpensOnlyMirrorConnections(t *testing.T) {
	ca := newAuthority(t)
	as := func(name certs.Name) TLS {
		own := ca.credentials(name, 0)
		return TLS{Credentials: func() certs.Credentials { return own }}
	}
	address := openForMirrors(t, as(certs.Member("a")), "token")
	if err := tryMirror(t, address, MirrorConfig{ID: "any", Cluster: "c", Network: as(certs.Mirror("web"))}); err != nil {
		t.Error(err)
	}
	for _, name := range []certs.Name{certs.Member("b"), certs.Client("b")} {
		if _, err := OpenMirror(MirrorConfig{ID: "b", Cluster: "c", Network: as(name)}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "gstate://mirror/NAME") {
			t.Errorf("%v opens a mirror: %v", name, err)
		}
		m, _ := OpenMirror(MirrorConfig{ID: "b", Cluster: "c", Token: "token"})
		defer m.Close()
		m.t.dialer = newDialer(as(name), m.t.log) // skips the mirror's own check
		if _, err := m.Subscribe(t.Context(), address); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("%v subscribes: %v", name, err)
		}
	}
	if _, err := Ask(t.Context(), as(certs.Mirror("b")), "b", address, 1, nil); !errors.Is(err, ErrUnknownPeer) {
		t.Errorf("a mirror asks to join: %v", err)
	}

	// A mirror's certificate is valid for a server, but another mirror must not take it for a member.
	impostor, err := as(certs.Mirror("web")).Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer impostor.Close()
	go func() {
		for c, err := impostor.Accept(); err == nil; c, err = impostor.Accept() {
			_, _ = c.Read(make([]byte, 1))
			c.Close()
		}
	}()
	if err := tryMirror(t, impostor.Addr().String(), MirrorConfig{ID: "m", Cluster: "c", Network: as(certs.Mirror("web"))}); !errors.Is(err, ErrWrongNode) {
		t.Errorf("following a mirror: %v", err)
	}
}

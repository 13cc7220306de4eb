package transport

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// claim is an Identity that conflicts with every other one that is not empty.
type claim struct{ atomic.Pointer[string] }

func claiming(identity string) *claim {
	c := new(claim)
	c.Store(&identity)
	return c
}

func (c *claim) Claim() string { return *c.Load() }

func (c *claim) Conflicts(other string) bool {
	return c.Claim() != "" && other != "" && c.Claim() != other
}

func identifiedBy(identity Identity) func(*Config) {
	return func(cfg *Config) { cfg.Identity = identity }
}

func TestOnlyConflictingIdentitiesAreRejected(t *testing.T) {
	identities := map[string]Identity{"earlier release": nil, "none": claiming(""), "x": claiming("x"), "y": claiming("y")}
	for dialer, own := range identities {
		for listener, other := range identities {
			inTestNetwork(t, func(w *testNetwork) {
				a := w.open("a", identifiedBy(own))
				w.open("b", identifiedBy(other))
				_, err := a.Call(w.Context(), "b", kindEcho, nil)
				failed, _ := errors.AsType[*CallError](err)
				conflict := dialer+listener == "xy" || dialer+listener == "yx"
				if conflict != (err != nil) || conflict && (!errors.Is(err, ErrWrongIdentity) || failed.Sent || failed.Reached()) {
					w.Errorf("%s calls %s: %v", dialer, listener, err)
				}
			})
		}
	}
}

func TestNewIdentityClosesConflictingConnectionsInBothDirections(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		late := claiming("")
		a := w.open("a", identifiedBy(late))
		peers := map[string]*Transport{"x": w.open("x", identifiedBy(claiming("x"))), "y": w.open("y", identifiedBy(claiming("y")))}
		exchange := func(id string) (to, from error) {
			_, to = a.Call(w.Context(), id, kindEcho, nil)
			_, from = peers[id].Call(w.Context(), "a", kindEcho, nil)
			return to, from
		}
		if err := errors.Join(errors.Join(exchange("x")), errors.Join(exchange("y"))); err != nil {
			w.Fatal(err)
		}
		late.Store(new("x"))
		a.CloseConflicting()
		synctest.Wait()
		if open := w.net.Conns(); open != 4 {
			w.Errorf("%d ends of connections are open, want the 4 between a and x", open)
		}
		if to, from := exchange("y"); !errors.Is(to, ErrWrongIdentity) || !errors.Is(from, ErrWrongIdentity) {
			w.Errorf("to y: %v; from y: %v; want ErrWrongIdentity", to, from)
		}
	})
}

// Behind a load balancer, a mirror's requests can reach another cluster than its feed.
func TestMirrorSendsNoRequestToAnotherBootstrap(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		for identity, want := range map[string]error{"x": nil, "y": ErrWrongIdentity} {
			served := false
			w.open(identity, identifiedBy(claiming(identity))).ServeMirrors(MirrorService{
				Cluster: "test", Tokens: []string{"secret"},
				Call: func(context.Context, string, Kind, []byte) ([]byte, error) {
					served = true
					return nil, nil
				},
			})
			m, err := OpenMirror(MirrorConfig{Network: w.net.Host("m"), Cluster: "test", ID: "m", Token: "secret", Identity: claiming("x")})
			if err != nil {
				w.Fatal(err)
			}
			_, err = m.Call(w.Context(), identity+":1", kindEcho, nil)
			if m.Close(); !errors.Is(err, want) || served != (want == nil) {
				w.Errorf("a call to %s: %v, served %v; want %v", identity, err, served, want)
			}
		}
	})
}

package autobackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/transport"
)

// One member cannot tell an empty store from the mount point of a volume that is not mounted. A member
// that finds the store empty therefore writes a probe file into it, and starts without data only if
// every other member finds the store empty too and sees that file. Each member does this for itself, so
// the result does not depend on which member leads. The first to succeed notifies the others, which
// then adopt its result.

// confirmTimeout bounds one round of requests, in which each member lists its store.
const confirmTimeout = 30 * time.Second

// prober is the part of a backup.Archive that exists only for this agreement.
type prober interface {
	PutProbe(ctx context.Context) (probe uint64, _ error)
	FindProbe(ctx context.Context, probe uint64) error
	DeleteProbe(ctx context.Context, probe uint64)
}

// storeView is the response to peer.KindEmptyStore of a member that does not object to an empty start.
type storeView uint64

const (
	// viewNone means that the member has no store that it could compare.
	viewNone storeView = 0
	// viewEmpty means that the member finds the store empty, and sees the probe if the request names one.
	viewEmpty storeView = 1
	// viewStarted means that the members have agreed before, and the cluster may be accepting writes.
	viewStarted storeView = 2
)

// errUnconfirmed introduces the reason that a member which finds the store empty does not start.
var errUnconfirmed = errors.New("this member finds the store empty, which every member must confirm")

// confirmEmpty returns nil if the cluster may start without data. The caller has found the store empty.
func (r *FirstRestore) confirmEmpty(ctx context.Context) error {
	others := r.otherMembers()
	if len(others) == 0 {
		return r.checkOwnStore()
	}
	r.failure.CompareAndSwap(nil, &errUnconfirmed)
	archive := prober(r.archive())
	probe, unwritten := archive.PutProbe(ctx)
	defer archive.DeleteProbe(ctx, probe)

	type response struct {
		view storeView
		err  error
	}
	peers := *r.Peers
	peers.Timeout = confirmTimeout
	round, cancel := context.WithCancel(ctx)
	defer cancel()
	responses, err := peer.All(round, &peers, others, func(ctx context.Context, id string) response {
		view, err := r.askView(ctx, id, probe)
		if view == viewStarted {
			cancel() // a member that is down must not delay the result
		}
		return response{view, err}
	})
	var unshared error
	for _, response := range responses {
		if response.view == viewStarted {
			return nil
		}
		// The reason lists every objection, because any one of them may name the backups.
		if err != nil && response.err != nil {
			err = fmt.Errorf("%w; %w", err, response.err)
		}
		if err = cmp.Or(err, response.err); response.view == viewEmpty && unwritten != nil {
			unshared = fmt.Errorf("it cannot test whether they share the directory: %w", unwritten)
		}
	}
	if err = cmp.Or(err, unshared); err != nil {
		return fmt.Errorf("%w, but %w", errUnconfirmed, err)
	}
	return r.checkOwnStore()
}

// checkOwnStore returns nil if the cluster writes its backups to the store that it has found empty. That store is
// empty at a first start. Any other store was named for the backups in it, so its location is probably wrong.
func (r *FirstRestore) checkOwnStore() error {
	location := r.RestoreFrom.Locate("")
	switch {
	case r.To != nil && (sameStore(r.To, r.RestoreFrom) || location != "" && sameLocation(r.To.Locate(""), location)):
		return nil
	case location == "":
		return errors.New("the store is empty, which counts as a first start only if Backups.To is the same Archive; check the location")
	}
	return fmt.Errorf("%s is empty, which counts as a first start only if --backup-to (Backups.To) names it too; check the location", location)
}

// sameStore reports whether two archives have the same Store value.
func sameStore(a, b *backup.Archive) bool {
	return a == b || reflect.ValueOf(a.Store).Comparable() && a.Store == b.Store
}

// sameLocation reports whether two locations of stores are equal, or are paths of the same directory.
func sameLocation(a, b string) bool {
	if a == b {
		return true
	}
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// otherMembers returns the voters and non-voters except this one.
func (r *FirstRestore) otherMembers() []string {
	configuration, _, _ := r.Members.Committed()
	return slices.DeleteFunc(membership.IDs(configuration), func(id string) bool { return id == r.Self })
}

// askView returns a member's view of the store, or its objection to an empty start.
func (r *FirstRestore) askView(ctx context.Context, id string, probe uint64) (storeView, error) {
	var view uint64
	err := r.Peers.CallNumbers(ctx, id, peer.KindEmptyStore, peer.EncodeNumbers(probe, peer.Flag(false)), &view)
	if objection, ok := errors.AsType[*transport.RemoteError](err); ok {
		return viewNone, fmt.Errorf("member %s does not: %w", id, objection)
	}
	if errors.Is(err, transport.ErrNoHandler) {
		return viewNone, fmt.Errorf("member %s is starting", id)
	}
	if err != nil {
		return viewNone, fmt.Errorf("member %s does not respond; start it, or check its store: %w", id, err)
	}
	return storeView(view), nil
}

// announceStart makes the other members ask again now. One that misses the request does so after its pause.
func (r *FirstRestore) announceStart(ctx context.Context) {
	_, _ = peer.All(ctx, r.Peers, r.otherMembers(), func(ctx context.Context, id string) error {
		_, err := r.Peers.Call(ctx, id, peer.KindEmptyStore, peer.EncodeNumbers(0, peer.Flag(true)))
		return err
	})
}

// Serve responds to peer.KindEmptyStore.
func (r *FirstRestore) Serve(ctx context.Context, _ string, request []byte) ([]byte, error) {
	var probe, started uint64
	if err := peer.DecodeNumbers(request, &probe, &started); err != nil {
		return nil, err
	}
	withheld := r.Applied.Withheld() // before the revision, which a restore may raise at any time
	view := viewNone
	switch {
	case r.Applied.Tree().Revision() > 0:
		return nil, errors.New("it has data")
	case r.RestoreFrom == nil:
	case !withheld:
		view = viewStarted
	case started != 0:
		select {
		case r.retry <- struct{}{}:
		default:
		}
	default:
		if err := r.inspect(ctx, probe); err != nil {
			return nil, err
		}
		view = viewEmpty
	}
	return peer.EncodeNumbers(uint64(view)), nil
}

// inspect returns nil if the store is empty and holds the probe. A hung mount ignores ctx, and a handler
// must not, so the store is read on another goroutine, of which at most one runs at a time.
func (r *FirstRestore) inspect(ctx context.Context, probe uint64) error {
	select {
	case r.inspecting <- struct{}{}:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	result := make(chan error, 1)
	if !r.Tasks.GoOnRaft(func(running context.Context) {
		defer func() { <-r.inspecting }()
		ctx, cancel := ctxutil.Merge(ctx, running)
		defer cancel()
		archive := r.archive()
		switch newest, err := archive.Newest(ctx); {
		case err == nil:
			result <- fmt.Errorf("it sees the backup %s", archive.Locate(newest.Name))
		case errors.Is(err, backup.ErrEmpty):
			result <- prober(archive).FindProbe(ctx, probe)
		default:
			result <- err
		}
	}) {
		<-r.inspecting
		return errs.ErrClosed
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

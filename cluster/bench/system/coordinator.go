package system

import (
	"context"
	"strconv"
	"strings"

	"go.etcd.io/etcd/client/v3/concurrency"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Coordinator is a [Member] with locks and transactions.
type Coordinator interface {
	// NewLock returns a new contender for the named lock. The caller must close it.
	NewLock(ctx context.Context, name string) (Lock, error)
	// Increment adds 1 to the decimal value of a key in an optimistic transaction, which it
	// repeats after a conflict until ctx is done. A missing key counts as 0.
	Increment(ctx context.Context, key string) error
	// Update is like Increment, but uses the system's call for changing a single key, if it has one.
	Update(ctx context.Context, key string) error
}

// Lock is one contender for a distributed lock. It is not safe for concurrent use.
type Lock interface {
	// Lock blocks until it holds the lock or ctx is done, and returns a fencing token.
	Lock(ctx context.Context) (token uint64, err error)
	// Unlock blocks until the release is committed or ctx is done.
	Unlock(ctx context.Context) error
	// Close releases the contender's resources.
	Close() error
}

// Coordinates reports whether the members of a system implement [Coordinator], [Expirer] and [Server].
func Coordinates(name string) bool { return name == "etcd" || strings.HasPrefix(name, "gstate") }

// incremented returns the decimal value after text.
func incremented(text string) (string, error) {
	if text == "" {
		return "1", nil
	}
	n, err := strconv.Atoi(text)
	return strconv.Itoa(n + 1), err
}

func (g gstate) Increment(ctx context.Context, key string) error {
	_, err := g.node.Transact(ctx, func(tx *cluster.Tx) error {
		value, _ := tx.Get(keyPath(key))
		next, err := incremented(value.Str())
		if err != nil {
			return err
		}
		return tx.Put(keyPath(key), next)
	})
	return err
}

func (g gstate) Update(ctx context.Context, key string) error {
	_, err := cluster.NewRef[string](g.node, keyPath(key)).Upsert(ctx, func(text string, _ bool) (string, error) { return incremented(text) })
	return err
}

func (e *etcd) Update(ctx context.Context, key string) error { return e.Increment(ctx, key) }

func (e *etcd) Increment(ctx context.Context, key string) error {
	_, err := concurrency.NewSTM(e.client, func(stm concurrency.STM) error {
		next, err := incremented(stm.Get(key))
		if err != nil {
			return err
		}
		stm.Put(key, next)
		return nil
	}, concurrency.WithAbortContext(ctx))
	return err
}

type gstateLock struct {
	mutex *recipe.Mutex
	held  *recipe.Held
}

func (g gstate) NewLock(_ context.Context, name string) (Lock, error) {
	mutex, err := recipe.NewMutex(g.node, tree.Path{"locks", name}, recipe.DefaultTTL)
	if err != nil {
		return nil, err
	}
	return &gstateLock{mutex: mutex}, nil
}

func (l *gstateLock) Lock(ctx context.Context) (token uint64, err error) {
	if l.held, err = l.mutex.Lock(ctx); err != nil {
		return 0, err
	}
	return l.held.Token(), nil
}

func (l *gstateLock) Unlock(ctx context.Context) error { return l.held.Unlock(ctx) }

func (l *gstateLock) Close() error { return nil }

// etcdLock has its own session, because the mutexes of one session do not exclude each other.
type etcdLock struct {
	session *concurrency.Session
	mutex   *concurrency.Mutex
}

func (e *etcd) NewLock(ctx context.Context, name string) (Lock, error) {
	session, err := concurrency.NewSession(e.client, concurrency.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	return etcdLock{session, concurrency.NewMutex(session, "locks/"+name)}, nil
}

// Lock returns the revision at which the lock was acquired as the token.
func (l etcdLock) Lock(ctx context.Context) (uint64, error) {
	if err := l.mutex.Lock(ctx); err != nil {
		return 0, err
	}
	return uint64(l.mutex.Header().Revision), nil
}

func (l etcdLock) Unlock(ctx context.Context) error { return l.mutex.Unlock(ctx) }

func (l etcdLock) Close() error { return l.session.Close() }

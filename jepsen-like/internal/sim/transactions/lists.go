package transactions

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/check/cycles"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// hotKeys is small, so that transactions conflict all the time.
const hotKeys = 10

// Lists is the workload of list-append transactions, which package cycles checks.
type Lists struct {
	mu      sync.Mutex
	history []cycles.Transaction
	// last is the last element appended to any list.
	last int
	// Once says that no transaction uses a key twice.
	Once bool
}

// errAborted is the error with which a transaction's function aborts.
var errAborted = errors.New("the transaction was aborted by its function")

// micro is a planned micro-operation.
type micro struct {
	key string
	// element is 0 for a read.
	element int
	// whole makes an append read the list and set it.
	whole bool
}

func listPath(key string) tree.Path { return tree.Path{"lists", key} }

// Step implements world.Workload.
func (l *Lists) Step(c *world.Client, n world.Node) {
	switch c.Choose("call", 1, 8, 1) {
	case 0:
		l.snapshot(c, n)
	case 1:
		l.transact(c, n)
	default:
		l.upsert(c, n)
	}
}

// upsert appends to one list with Ref.Upsert, which unlike Transact may follow the node's pending writes.
func (l *Lists) upsert(c *world.Client, n world.Node) {
	l.mu.Lock()
	l.last++
	key, element := fmt.Sprint("k", c.Pick("key", hotKeys)), l.last
	l.mu.Unlock()
	var made []cycles.Op
	tx := cycles.Transaction{Process: c.Process, Call: c.Now()}
	ctx, cancel := c.Timeout()
	defer cancel()
	_, err := cluster.NewRef[[]int](n.Recipes().(*cluster.Node), listPath(key)).Upsert(ctx, func(list []int, _ bool) ([]int, error) {
		made = []cycles.Op{cycles.Read(key, list...), cycles.Append(key, element)}
		return append(slices.Clone(list), element), nil
	})
	tx.Return = c.Now()
	l.record(c, tx, made, err)
}

func (l *Lists) transact(c *world.Client, n world.Node) {
	micros, abort := l.draw(c), c.Choose("abort", 1, 9) == 0
	var made []cycles.Op
	tx := cycles.Transaction{Process: c.Process, Call: c.Now()}
	ctx, cancel := c.Timeout()
	_, err := n.Transact(ctx, func(v world.View) error {
		made = made[:0]
		for _, m := range micros {
			ops, err := m.make(v)
			made = append(made, ops...)
			if err != nil {
				return err
			}
		}
		if abort {
			return errAborted
		}
		return nil
	})
	cancel()
	tx.Return = c.Now()
	l.record(c, tx, made, err)
}

// draw draws a transaction: of appends, of reads, or of both.
func (l *Lists) draw(c *world.Client) []micro {
	l.mu.Lock()
	defer l.mu.Unlock()
	reads := []int{0, 100, 50, 50}[c.Pick("reads", 4)]
	var micros []micro
	used := map[string]bool{}
	for range 1 + c.Random.IntN(5) {
		m := micro{key: fmt.Sprint("k", c.Pick("key", hotKeys))}
		if l.Once && used[m.key] {
			continue
		}
		used[m.key] = true
		if c.Random.IntN(100) >= reads {
			l.last++
			m.element, m.whole = l.last, c.Choose("append", 1, 2) == 0
		}
		micros = append(micros, m)
	}
	return micros
}

// make runs the micro-operation on the view, and returns what it did.
func (m micro) make(v world.View) ([]cycles.Op, error) {
	path := listPath(m.key)
	appended := cycles.Append(m.key, m.element)
	if m.element != 0 && !m.whole {
		return []cycles.Op{appended}, v.Append(path, m.element)
	}
	list := v.List(path)
	read := cycles.Read(m.key, list...)
	if m.element == 0 {
		return []cycles.Op{read}, nil
	}
	changed := append(list[:len(list):len(list)], m.element)
	return []cycles.Op{read, appended}, v.Set(path, changed)
}

func (l *Lists) record(c *world.Client, tx cycles.Transaction, made []cycles.Op, err error) {
	tx.Ops = append(tx.Ops, made...)
	switch {
	case err == nil:
	case errors.Is(err, errAborted):
		l.add(readsBefore(tx))
		tx.Outcome = cycles.Failed
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		tx.Outcome = cycles.Unknown
		c.NextProcess()
	default:
		tx.Outcome = cycles.Failed
		if !world.Expected(err) {
			c.Find("the transaction %v failed unexpectedly: %v", tx.Ops, err)
		}
	}
	l.add(tx)
}

// readsBefore returns an aborted transaction's reads of other transactions' data as a transaction
// of their own, because they were validated.
func readsBefore(tx cycles.Transaction) cycles.Transaction {
	own, ops := map[string]bool{}, tx.Ops
	tx.Ops = nil
	for _, op := range ops {
		own[op.Key] = own[op.Key] || !op.Reads
		if !own[op.Key] {
			tx.Ops = append(tx.Ops, op)
		}
	}
	return tx
}

func (l *Lists) add(tx cycles.Transaction) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = append(l.history, tx)
}

// snapshot records one linearizable read of all lists as a transaction.
func (l *Lists) snapshot(c *world.Client, n world.Node) {
	tx := cycles.Transaction{Process: c.Process, Call: c.Now()}
	ctx, cancel := c.Timeout()
	defer cancel()
	state, err := n.Read(ctx)
	tx.Return = c.Now()
	if err != nil {
		if !world.Expected(err) {
			c.Find("a read failed unexpectedly: %v", err)
		}
		return
	}
	for k := range hotKeys {
		key := fmt.Sprint("k", k)
		item, _ := state.Get(listPath(key))
		tx.Ops = append(tx.Ops, cycles.Read(key, world.Elements(item.Value())...))
	}
	l.add(tx)
}

// ReadBack implements world.Workload.
func (l *Lists) ReadBack(c *world.Client, n world.Node) {
	before := len(l.history)
	for try := 0; try < 20 && len(l.history) == before; try++ {
		l.snapshot(c, n)
	}
	if len(l.history) == before {
		c.Find("node %s serves no read after the faults were healed", c.Home)
	}
}

// Check implements world.Workload.
func (l *Lists) Check() (findings []string, done int) {
	for _, anomaly := range cycles.Check(l.history) {
		findings = append(findings, anomaly.String())
	}
	for _, tx := range l.history {
		if tx.Outcome == cycles.OK {
			done++
		}
	}
	return findings, done
}

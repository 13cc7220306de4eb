package cluster

import (
	"reflect"

	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/tree"
)

// warnOfGuess logs a warning if a merge through reader had to guess. A node logs it once for each T.
// n is nil for a handle that is used only in transactions, which then logs nothing.
func warnOfGuess[T any](n *Node, reader *preserve.Reader[T], path tree.Path) {
	if n == nil || !reader.Guessed() {
		return
	}
	typ := reflect.TypeFor[T]()
	if _, warned := n.guessedTypes.LoadOrStore(typ, nil); !warned {
		n.log.Warn("an update had to guess which element of an array keeps the stored fields that the Go type lacks; "+
			"store the elements in a map by their names to rule out a wrong match", "type", typ.String(), "path", path.String())
	}
}

package world

import (
	"bytes"
	"context"
	"encoding/json"

	"example.com/gstate/cluster"
)

// ReadBackup verifies a backup, and returns its revision and its content as JSON.
func (f *Fleet) ReadBackup(_ context.Context, backup []byte) (revision uint64, root json.RawMessage, err error) {
	read, err := cluster.ReadBackup(bytes.NewReader(backup))
	if err != nil {
		return 0, nil, err
	}
	var text bytes.Buffer
	err = read.Tree.Root().WriteJSON(&text)
	return read.Tree.Revision(), text.Bytes(), err
}

package disasters

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// bulkPath holds so many numbers that a revert of them all is staged and prepared in the background.
var bulkPath = tree.Path{"bulk"}

const (
	// bulkRows and bulkColumns give about 22,400 numbers. A revert is prepared from 21,846 differences on.
	bulkRows, bulkColumns = 1400, 16
	// bulkSteps limits the writes and reverts of bulkPath in one run, because each takes much CPU time.
	bulkSteps = 8
)

// hasBulk reports whether the run changes bulkPath, which makes it several times slower.
func (d *disasters) hasBulk() bool { return d.fleet.Run.Seed%4 == 0 }

// changeBulk writes bulkPath until two of its values are recent, and then reverts it to either.
func (d *disasters) changeBulk(c *world.Client, id string) {
	var targets []uint64
	steps := 0
	d.update(func() {
		d.mu.bulkSteps++
		steps, targets = d.mu.bulkSteps, d.mu.bulkTargets
	})
	if steps > bulkSteps {
		return
	}
	var w *keyedWrite
	if _, floor := d.revisions(); len(targets) < 2 || targets[len(targets)-2] <= floor {
		body, _ := json.Marshal(slices.Repeat([][]int{slices.Repeat([]int{steps}, bulkColumns)}, bulkRows))
		w = d.withKey(func(int) client.Message {
			return message(http.MethodPut, statePath(bulkPath), string(body), "merge", "true")
		})
	} else {
		target := targets[len(targets)-2]
		w = d.withKey(func(int) client.Message {
			return message(http.MethodPost, "/v1/history/revert", "", "path", bulkPath.String(), "rev", fmt.Sprint(target), "temporary", "skip")
		})
		w.revert = &revertRequest{path: bulkPath, target: target}
	}
	if r := d.begin(c, id, w); r.ok() {
		d.update(func() { d.mu.bulkTargets = append(d.mu.bulkTargets, r.Revision) })
	}
}

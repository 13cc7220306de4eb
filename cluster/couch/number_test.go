package couch_test

import (
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func TestDocumentWithALongFractionIsAccepted(t *testing.T) {
	withQuota(t, tree.Path{"mine"}, cluster.Quota{Items: 100}, func(client *client) {
		client.play(`PUT a/mine/doc {"v":[1.000000000000000001]}
			201 ...`)
	})
}

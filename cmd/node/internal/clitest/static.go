package clitest

import (
	"context"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// staticNode is a node that shows a fixed tree and fixed members.
type staticNode struct {
	*cluster.Node
	tree *tree.Tree
}

// ReadAt implements web.Backend.
func (s staticNode) ReadAt(context.Context, uint64) (*tree.Tree, error) { return s.tree, nil }

// Tree implements web.Backend.
func (s staticNode) Tree() *tree.Tree { return s.tree }

// Members implements web.Backend.
func (s staticNode) Members() []cluster.Member {
	return []cluster.Member{{ID: "a", Address: "h1:7001", Voter: true, Leader: true, Self: true}, {ID: "b", Address: "h2:7001"}}
}

// ServeStaticTree serves the HTTP API for a fixed tree, given as JSON, and returns its URL.
func ServeStaticTree(t *testing.T, json string) string {
	t.Helper()
	value, err := tree.ParseJSON([]byte(json))
	if err != nil {
		t.Fatal(err)
	}
	edit := tree.New().Edit()
	if err := edit.Set(nil, value); err != nil {
		t.Fatal(err)
	}
	edit.Commit()
	return serve(t, web.Handler(staticNode{OpenNode(t).Node, edit.Tree()}, web.Config{Authorize: policy.Everyone}).ServeHTTP)
}

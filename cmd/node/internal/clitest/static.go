package clitest

import (
	"context"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// staticNode is a fake node whose tree never changes.
type staticNode struct {
	web.Node
	tree *tree.Tree
}

// ReadAt implements web.Node.
func (s staticNode) ReadAt(context.Context, uint64) (*tree.Tree, error) { return s.tree, nil }

// Tree returns the fixed tree.
func (s staticNode) Tree() *tree.Tree { return s.tree }

// Done implements web.Node.
func (s staticNode) Done() <-chan struct{} { return nil }

// Members implements web.Node.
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
	return serve(t, web.Handler(staticNode{tree: edit.Tree()}, web.Config{Authorize: policy.Everyone}).ServeHTTP)
}

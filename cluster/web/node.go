package web

import (
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/cluster/recipe"
)

// fullNode is a Node with all optional methods.
type fullNode struct {
	Node
	*nodeapi.Adapter
	// These are the Node as package recipe needs it, or nil if it lacks the methods.
	queues   recipe.Node
	operator recipe.OperatorNode
	monitor  recipe.MonitorNode
}

func complete(node Node) *fullNode {
	full := &fullNode{Node: node, Adapter: nodeapi.Adapt(node)}
	full.queues, _ = node.(recipe.Node)
	full.operator, _ = node.(recipe.OperatorNode)
	full.monitor, _ = node.(recipe.MonitorNode)
	return full
}

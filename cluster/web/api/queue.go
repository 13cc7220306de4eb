package api

import "encoding/json"

// TaskPut is the response to POST /v1/queue/put.
type TaskPut struct {
	Revision uint64 `json:"revision"`
	// Key is the new task's key. It is empty if a pending task has the same unique key, so that this one was dropped.
	Key string `json:"key"`
}

// TaskTaken is the response to POST /v1/queue/take.
type TaskTaken struct {
	// Revision is a revision that the node had reached when it responded.
	Revision uint64 `json:"revision"`
	// Task is nil if no task became available during the wait.
	Task *Delivery `json:"task,omitempty"`
}

// Delivery is a task that a worker owns until it finishes the task or the TTL passes.
type Delivery struct {
	// Key is the same for each delivery of the task. Token is the fencing token of this one.
	Key   string `json:"key"`
	Token uint64 `json:"token"`
	// Entry is the dotted path of the worker's claim. With Token, it fences writes as the entry of a lock does.
	Entry string          `json:"entry"`
	Value json.RawMessage `json:"value"`
	// Deliveries is how often the task has been delivered, including this time.
	Deliveries int `json:"deliveries"`
	// Reason says why an earlier delivery failed.
	Reason string `json:"reason,omitempty"`
}

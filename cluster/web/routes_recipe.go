package web

import (
	"maps"
	"net/http"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
)

// bulkNote describes the interventions that can change many tasks.
const bulkNote = "Each write changes up to 512 tasks, also at a quota or the memory limit, so the request is not atomic. If it fails midway, the error says " +
	"how many tasks are done. A repetition with the same Idempotency-Key does the rest, and spares newer tasks."

// lettersNote describes the interventions that can change dead letters.
const lettersNote = "The caller also needs write on any dead letters that the request changes. "

// workerNote describes the fields that withWorker adds.
const workerNote = "Send the same configuration as the queue's other workers. ttl is how long the worker owns the task: 15s by default, and at least 1s. " +
	"After max_deliveries, by default 10, a task becomes a dead letter. backoff is the wait after the first failure, by default 0s, and doubles up to max_backoff, by default 1h. " +
	"dead_letters is the path of the dead letters, on which the caller needs write. By default they lie within the queue."

// recipeRoutes has the routes that list recipes, and those of queues and schedules.
var recipeRoutes = map[string]resource{
	"/v1/recipes": {http.MethodGet: {
		serve: (*handler).recipes, who: callers, takes: append([]string{"path", "kind", "after", "limit"}, consistency...),
		own:   map[string]parameterDoc{"state": {booleanSchema, "Include the state of each recipe."}},
		reads: (*call).pathOrRoot,
		doc: operationDoc{
			id: "listRecipes", summary: "List one page of the paths that recipes have declared", response: jsonNamed("Recipes"),
			note: "A page also ends after 64 KiB of paths.",
		},
	}},
	"/v1/recipe": {http.MethodGet: {
		serve: (*handler).recipe, who: callers, takes: append([]string{"path", "limit"}, consistency...),
		reads: (*call).pathOrRoot,
		doc: operationDoc{
			id: "getRecipe", summary: "Read the state of the recipe at a path in detail", response: jsonNamed("Recipe"), needsPath: true,
			note: "The response has up to limit entries of a lock, or up to 1000 owners of partitions. The error is not_found for an unused path, such as a free lock, " +
				"and wrong_kind for other data. The counts of a queue visit each running task and dead letter.",
		},
	}},
	"/v1/queue/tasks": {http.MethodGet: {
		serve: (*handler).tasks, who: callers, takes: append([]string{"path", "limit"}, consistency...),
		own: map[string]parameterDoc{
			"state": {stringSchema, "List only the tasks in this state: running, waiting, delayed or dead."},
			"after": {stringSchema, "Continue a listing. Pass the previous page's next."},
		},
		reads: (*call).pathOrRoot,
		doc: operationDoc{
			id: "listTasks", summary: "List one page of the tasks and dead letters of a queue", response: jsonNamed("Tasks"), needsPath: true,
			note: "A page of large or expensive tasks is shorter than limit, and can be empty. Dead letters at another path are included if the caller may read that path. " +
				"The queue records that path when it stores a letter, unless the task is within 16 KiB of the largest write.",
		},
	}},
	"/v1/queue/retry": {http.MethodPost: {
		serve: (*handler).retryTasks, who: callers,
		doc: operationDoc{
			id: "retryTasks", summary: "Make a dead letter, a delayed task or all dead letters available",
			note:    "The body has either key or all. The delivery count of a dead letter is reset. " + lettersNote + bulkNote,
			request: recipeRequest(schemas{"key": stringSchema, "all": booleanSchema}), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/queue/cancel": {http.MethodPost: {
		serve: (*handler).cancelTask, who: callers,
		doc: operationDoc{
			id: "cancelTask", summary: "Delete a task or a dead letter", note: lettersNote + "The worker of a running task is fenced.",
			request: recipeRequest(schemas{"key": stringSchema}, "key"), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/queue/purge": {http.MethodPost: {
		serve: (*handler).purgeQueue, who: callers,
		doc: operationDoc{
			id: "purgeQueue", summary: "Delete the tasks that are in one state", note: lettersNote + bulkNote,
			request: recipeRequest(schemas{"state": {Type: "string", Enum: []string{api.TaskWaiting, api.TaskDelayed, api.TaskDead}}}, "state"), response: jsonNamed("Intervention"),
			repeat: repeatedIntervention,
		},
	}},
	"/v1/queue/pause": {http.MethodPost: {
		serve: setPaused(true), who: callers,
		doc: operationDoc{
			id: "pauseQueue", summary: "Stop the delivery of tasks", note: "An unused path counts as an idle queue. Queues below the path are not affected.",
			request: recipeRequest(nil), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/queue/resume": {http.MethodPost: {
		serve: setPaused(false), who: callers,
		doc: operationDoc{
			id: "resumeQueue", summary: "Resume the delivery of tasks",
			request: recipeRequest(nil), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/schedule/pause": {http.MethodPost: {
		serve: control(recipe.Operator.PauseSchedule), who: callers,
		doc: operationDoc{
			id: "pauseSchedule", summary: "Stop a schedule from starting firings",
			request: recipeRequest(nil), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/schedule/resume": {http.MethodPost: {
		serve: control(recipe.Operator.ResumeSchedule), who: callers,
		doc: operationDoc{
			id: "resumeSchedule", summary: "Resume a paused schedule",
			request: recipeRequest(nil), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/schedule/run": {http.MethodPost: {
		serve: control(recipe.Operator.RunSchedule), who: callers,
		doc: operationDoc{
			id: "runSchedule", summary: "Request one extra firing of a schedule",
			request: recipeRequest(nil), response: jsonNamed("Intervention"), repeat: repeatedIntervention,
		},
	}},
	"/v1/queue/put": {http.MethodPost: {
		serve: (*handler).putTask, who: callers,
		doc: operationDoc{
			id: "putTask", summary: "Append a task to a queue",
			note: "delay or at postpones the first delivery. The key in the response is empty if a pending task has the same unique string. " +
				"With unique_while_waiting, the first delivery frees that string. Tasks with the same sequence string are delivered one at a time, in order.",
			request: recipeRequest(schemas{
				"value": ref("Value"), "delay": durationSchema, "at": {Type: "string", Format: "date-time"},
				"unique": stringSchema, "unique_while_waiting": {Type: "boolean"}, "sequence": stringSchema,
			}, "value"), response: jsonNamed("TaskPut"),
		},
	}},
	"/v1/queue/take": {http.MethodPost: {
		serve: (*handler).takeTask, who: callers,
		doc: operationDoc{
			id: "takeTask", summary: "Wait for a task, and own it for one TTL",
			note: "After wait, which is the timeout by default and at most 1m, the response has no task. A client that disconnects while it waits uses no delivery. " +
				"If the node has already sent the task, or cannot see the disconnection, the task is delivered again after its TTL. " + workerNote,
			request: recipeRequest(withWorker(schemas{"wait": durationSchema})), response: jsonNamed("TaskTaken"),
			repeat: repetition{ignoresKey: true, text: "A repetition takes another task. The task of a lost response is delivered again after its TTL."},
		},
	}},
	"/v1/queue/extend": {http.MethodPost: {
		serve: (*handler).extendTask, who: callers, exempt: always,
		doc: operationDoc{
			id: "extendTask", summary: "Restart the TTL of a task",
			request: recipeRequest(withDelivery(schemas{}), "key", "token", "ttl"), response: jsonNamed("WriteResult"),
			repeat: repetition{ignoresKey: true, text: "A repetition restarts the TTL again."},
		},
	}},
	// The exemption is safe, because the operations apply at most once for each delivery, whose take was counted.
	"/v1/queue/ack": {http.MethodPost: {
		serve: (*handler).ackTask, who: callers, exempt: always,
		doc: operationDoc{
			id: "ackTask", summary: "Finish a task", note: "The operations in then are applied atomically with its deletion.",
			request: recipeRequest(withDelivery(schemas{"then": arrayOf(ref("Operation"))}), "key", "token"), response: jsonNamed("WriteResult"),
			repeat: repeatedFinish,
		},
	}},
	"/v1/queue/fail": {http.MethodPost: {
		serve: (*handler).failTask, who: callers, exempt: always,
		doc: operationDoc{
			id: "failTask", summary: "Return a task to its queue, or make it a dead letter",
			note: "The task returns after the backoff. After the last delivery, or with give_up, it becomes a dead letter. " +
				"With postpone, it returns after that duration, which may be 0s, and the delivery does not count. " + workerNote,
			request: recipeRequest(withDelivery(schemas{"reason": stringSchema, "give_up": booleanSchema, "postpone": durationSchema}), "key", "token"), response: jsonNamed("WriteResult"),
			repeat: repeatedFinish,
		},
	}},
}

// recipeRequest describes a body with the field "path" and the given ones.
func recipeRequest(fields schemas, required ...string) map[string]openAPIMedia {
	all := schemas{"path": ref("Path")}
	maps.Copy(all, fields)
	return jsonOf(requestObject(all, append([]string{"path"}, required...)...))
}

// withWorker adds a worker's configuration of its queue to fields.
func withWorker(fields schemas) schemas {
	maps.Copy(fields, schemas{
		"ttl": durationSchema, "max_deliveries": integerSchema, "dead_letters": ref("Path"), "backoff": durationSchema, "max_backoff": durationSchema,
	})
	return fields
}

// withDelivery is like withWorker, and also adds the fields that identify a delivery.
func withDelivery(fields schemas) schemas {
	fields["key"], fields["token"] = stringSchema, integerSchema
	return withWorker(fields)
}

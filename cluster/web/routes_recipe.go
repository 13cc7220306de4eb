package web

import (
	"maps"
	"net/http"

	"example.com/gstate/cluster/internal/httpapi/openapi"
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
		own:   map[string]openapi.ParameterDoc{"state": {Schema: openapi.Boolean, Text: "Include the state of each recipe."}},
		reads: (*call).pathOrRoot,
		doc: openapi.OperationDoc{
			ID: "listRecipes", Summary: "List one page of the paths that recipes have declared", Response: openapi.JSONNamed("Recipes"),
			Note: "A page also ends after 64 KiB of paths.",
		},
	}},
	"/v1/recipe": {http.MethodGet: {
		serve: (*handler).recipe, who: callers, takes: append([]string{"path", "limit"}, consistency...),
		reads: (*call).pathOrRoot,
		doc: openapi.OperationDoc{
			ID: "getRecipe", Summary: "Read the state of the recipe at a path in detail", Response: openapi.JSONNamed("Recipe"), NeedsPath: true,
			Note: "The response has up to limit entries of a lock, or up to 1000 owners of partitions. The error is not_found for an unused path, such as a free lock, " +
				"and wrong_kind for other data. The counts of a queue visit each running task and dead letter.",
		},
	}},
	"/v1/queue/tasks": {http.MethodGet: {
		serve: (*handler).tasks, who: callers, takes: append([]string{"path", "limit"}, consistency...),
		own: map[string]openapi.ParameterDoc{
			"state": {Schema: openapi.String, Text: "List only the tasks in this state: running, waiting, delayed or dead."},
			"after": {Schema: openapi.String, Text: "Continue a listing. Pass the previous page's next."},
		},
		reads: (*call).pathOrRoot,
		doc: openapi.OperationDoc{
			ID: "listTasks", Summary: "List one page of the tasks and dead letters of a queue", Response: openapi.JSONNamed("Tasks"), NeedsPath: true,
			Note: "A page of large or expensive tasks is shorter than limit, and can be empty. Dead letters at another path are included if the caller may read that path. " +
				"The queue records that path when it stores a letter, unless the task is within 16 KiB of the largest write.",
		},
	}},
	"/v1/queue/retry": {http.MethodPost: {
		serve: (*handler).retryTasks, who: callers,
		doc: openapi.OperationDoc{
			ID: "retryTasks", Summary: "Make a dead letter, a delayed task or all dead letters available",
			Note:    "The body has either key or all. The delivery count of a dead letter is reset. " + lettersNote + bulkNote,
			Request: recipeRequest(openapi.Schemas{"key": openapi.String, "all": openapi.Boolean}), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/queue/cancel": {http.MethodPost: {
		serve: (*handler).cancelTask, who: callers,
		doc: openapi.OperationDoc{
			ID: "cancelTask", Summary: "Delete a task or a dead letter", Note: lettersNote + "The worker of a running task is fenced.",
			Request: recipeRequest(openapi.Schemas{"key": openapi.String}, "key"), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/queue/purge": {http.MethodPost: {
		serve: (*handler).purgeQueue, who: callers,
		doc: openapi.OperationDoc{
			ID: "purgeQueue", Summary: "Delete the tasks that are in one state", Note: lettersNote + bulkNote,
			Request: recipeRequest(openapi.Schemas{"state": {Type: "string", Enum: []string{api.TaskWaiting, api.TaskDelayed, api.TaskDead}}}, "state"), Response: openapi.JSONNamed("Intervention"),
			Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/queue/pause": {http.MethodPost: {
		serve: setPaused(true), who: callers,
		doc: openapi.OperationDoc{
			ID: "pauseQueue", Summary: "Stop the delivery of tasks", Note: "An unused path counts as an idle queue. Queues below the path are not affected.",
			Request: recipeRequest(nil), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/queue/resume": {http.MethodPost: {
		serve: setPaused(false), who: callers,
		doc: openapi.OperationDoc{
			ID: "resumeQueue", Summary: "Resume the delivery of tasks",
			Request: recipeRequest(nil), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/schedule/pause": {http.MethodPost: {
		serve: control(recipe.Operator.PauseSchedule), who: callers,
		doc: openapi.OperationDoc{
			ID: "pauseSchedule", Summary: "Stop a schedule from starting firings",
			Request: recipeRequest(nil), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/schedule/resume": {http.MethodPost: {
		serve: control(recipe.Operator.ResumeSchedule), who: callers,
		doc: openapi.OperationDoc{
			ID: "resumeSchedule", Summary: "Resume a paused schedule",
			Request: recipeRequest(nil), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/schedule/run": {http.MethodPost: {
		serve: control(recipe.Operator.RunSchedule), who: callers,
		doc: openapi.OperationDoc{
			ID: "runSchedule", Summary: "Request one extra firing of a schedule",
			Request: recipeRequest(nil), Response: openapi.JSONNamed("Intervention"), Repeat: openapi.RepeatedIntervention,
		},
	}},
	"/v1/queue/put": {http.MethodPost: {
		serve: (*handler).putTask, who: callers,
		doc: openapi.OperationDoc{
			ID: "putTask", Summary: "Append a task to a queue",
			Note: "delay or at postpones the first delivery. The key in the response is empty if a pending task has the same unique string. " +
				"With unique_while_waiting, the first delivery frees that string. Tasks with the same sequence string are delivered one at a time, in order.",
			Request: recipeRequest(openapi.Schemas{
				"value": openapi.Ref("Value"), "delay": openapi.Duration, "at": {Type: "string", Format: "date-time"},
				"unique": openapi.String, "unique_while_waiting": {Type: "boolean"}, "sequence": openapi.String,
			}, "value"), Response: openapi.JSONNamed("TaskPut"),
		},
	}},
	"/v1/queue/take": {http.MethodPost: {
		serve: (*handler).takeTask, who: callers,
		doc: openapi.OperationDoc{
			ID: "takeTask", Summary: "Wait for a task, and own it for one TTL",
			Note: "After wait, which is the timeout by default and at most 1m, the response has no task. A client that disconnects while it waits uses no delivery. " +
				"If the node has already sent the task, or cannot see the disconnection, the task is delivered again after its TTL. " + workerNote,
			Request: recipeRequest(withWorker(openapi.Schemas{"wait": openapi.Duration})), Response: openapi.JSONNamed("TaskTaken"),
			Repeat: openapi.Repetition{IgnoresKey: true, Text: "A repetition takes another task. The task of a lost response is delivered again after its TTL."},
		},
	}},
	"/v1/queue/extend": {http.MethodPost: {
		serve: (*handler).extendTask, who: callers, exempt: always,
		doc: openapi.OperationDoc{
			ID: "extendTask", Summary: "Restart the TTL of a task",
			Request: recipeRequest(withDelivery(openapi.Schemas{}), "key", "token", "ttl"), Response: openapi.JSONNamed("WriteResult"),
			Repeat: openapi.Repetition{IgnoresKey: true, Text: "A repetition restarts the TTL again."},
		},
	}},
	// The exemption is safe, because the operations apply at most once for each delivery, whose take was counted.
	"/v1/queue/ack": {http.MethodPost: {
		serve: (*handler).ackTask, who: callers, exempt: always,
		doc: openapi.OperationDoc{
			ID: "ackTask", Summary: "Finish a task", Note: "The operations in then are applied atomically with its deletion.",
			Request: recipeRequest(withDelivery(openapi.Schemas{"then": openapi.ArrayOf(openapi.Ref("Operation"))}), "key", "token"), Response: openapi.JSONNamed("WriteResult"),
			Repeat: openapi.RepeatedFinish,
		},
	}},
	"/v1/queue/fail": {http.MethodPost: {
		serve: (*handler).failTask, who: callers, exempt: always,
		doc: openapi.OperationDoc{
			ID: "failTask", Summary: "Return a task to its queue, or make it a dead letter",
			Note: "The task returns after the backoff. After the last delivery, or with give_up, it becomes a dead letter. " +
				"With postpone, it returns after that duration, which may be 0s, and the delivery does not count. " + workerNote,
			Request: recipeRequest(withDelivery(openapi.Schemas{"reason": openapi.String, "give_up": openapi.Boolean, "postpone": openapi.Duration}), "key", "token"), Response: openapi.JSONNamed("WriteResult"),
			Repeat: openapi.RepeatedFinish,
		},
	}},
}

// recipeRequest describes a body with the field "path" and the given ones.
func recipeRequest(fields openapi.Schemas, required ...string) map[string]openapi.Media {
	all := openapi.Schemas{"path": openapi.Ref("Path")}
	maps.Copy(all, fields)
	return openapi.JSONOf(openapi.RequestObject(all, append([]string{"path"}, required...)...))
}

// withWorker adds a worker's configuration of its queue to fields.
func withWorker(fields openapi.Schemas) openapi.Schemas {
	maps.Copy(fields, openapi.Schemas{
		"ttl": openapi.Duration, "max_deliveries": openapi.Integer, "dead_letters": openapi.Ref("Path"), "backoff": openapi.Duration, "max_backoff": openapi.Duration,
	})
	return fields
}

// withDelivery is like withWorker, and also adds the fields that identify a delivery.
func withDelivery(fields openapi.Schemas) openapi.Schemas {
	fields["key"], fields["token"] = openapi.String, openapi.Integer
	return withWorker(fields)
}

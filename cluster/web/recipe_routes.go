package web

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// recipeRoute is a route of the recipes with its description.
type recipeRoute struct {
	method   string
	endpoint endpoint
	doc      operationDoc
}

func init() {
	for path, route := range recipeRoutes() {
		resources[path] = resource{route.method: route.endpoint}
		operationDocs[route.method+" "+path] = route.doc
	}
}

// recipeRead returns a route that reads the recipes at the parameter "path".
func recipeRead(serve func(*handler, context.Context, *call) error, response string, doc operationDoc, own map[string]parameterDoc, takes ...string) recipeRoute {
	doc.response = jsonNamed(response)
	return recipeRoute{http.MethodGet, endpoint{serve: serve, who: callers, own: own, takes: slices.Concat([]string{"path"}, takes, []string{"limit"}, consistency)}, doc}
}

// recipeWrite returns a route whose body has the field "path" and the given ones.
func recipeWrite(serve func(*handler, context.Context, *call) error, response string, doc operationDoc, fields schemas, required ...string) recipeRoute {
	all := schemas{"path": ref("Path")}
	maps.Copy(all, fields)
	doc.request, doc.response = jsonOf(requestObject(all, append([]string{"path"}, required...)...)), jsonNamed(response)
	return recipeRoute{http.MethodPost, endpoint{serve: serve, who: callers}, doc}
}

func recipeRoutes() map[string]recipeRoute {
	plain := func(do func(recipe.Operator, context.Context, tree.Path) error, id, summary string) recipeRoute {
		return recipeWrite(control(do), "Intervention", operationDoc{id: id, summary: summary}, nil)
	}
	worker := func(fields schemas) schemas {
		maps.Copy(fields, schemas{
			"ttl": durationSchema, "max_deliveries": integerSchema, "dead_letters": ref("Path"), "backoff": durationSchema, "max_backoff": durationSchema,
		})
		return fields
	}
	delivery := func(fields schemas) schemas {
		fields["key"], fields["token"] = stringSchema, integerSchema
		return worker(fields)
	}
	return map[string]recipeRoute{
		"/v1/recipes": recipeRead((*handler).recipes, "Recipes", operationDoc{id: "listRecipes", summary: "List one page of the paths that recipes have declared"},
			map[string]parameterDoc{"state": {booleanSchema, "Include the state of each recipe."}}, "kind", "after"),
		"/v1/recipe": recipeRead((*handler).recipe, "Recipe", operationDoc{id: "getRecipe", summary: "Read the state of the recipe at a path in detail"}, nil),
		"/v1/queue/tasks": recipeRead((*handler).tasks, "Tasks", operationDoc{id: "listTasks", summary: "List one page of the tasks and dead letters of a queue"},
			map[string]parameterDoc{
				"state": {stringSchema, "List only the tasks in this state: running, waiting, delayed or dead."},
				"after": {stringSchema, "Continue a listing. Pass the previous page's next."},
			}),

		api.LockRoot + "/break": recipeWrite((*handler).breakLock, "Intervention", operationDoc{
			id: "breakLock", summary: "Take a lock, an election or a semaphore from its holder", note: "Without token, all present holders lose it.",
		}, schemas{"token": integerSchema}),
		"/v1/queue/retry": recipeWrite((*handler).retryTasks, "Intervention", operationDoc{
			id: "retryTasks", summary: "Make a dead letter, a delayed task or all dead letters available", note: "The body has either key or all.",
		}, schemas{"key": stringSchema, "all": booleanSchema}),
		"/v1/queue/cancel": recipeWrite((*handler).cancelTask, "Intervention", operationDoc{
			id: "cancelTask", summary: "Delete a task or a dead letter",
		}, schemas{"key": stringSchema}, "key"),
		"/v1/queue/purge": recipeWrite((*handler).purgeQueue, "Intervention", operationDoc{
			id: "purgeQueue", summary: "Delete the tasks that are in one state", note: "The deletion is not atomic.",
		}, schemas{"state": {Type: "string", Enum: []string{api.TaskWaiting, api.TaskDelayed, api.TaskDead}}}, "state"),
		"/v1/queue/pause":     recipeWrite(setPaused(true), "Intervention", operationDoc{id: "pauseQueue", summary: "Stop the delivery of tasks"}, nil),
		"/v1/queue/resume":    recipeWrite(setPaused(false), "Intervention", operationDoc{id: "resumeQueue", summary: "Resume the delivery of tasks"}, nil),
		"/v1/schedule/pause":  plain(recipe.Operator.PauseSchedule, "pauseSchedule", "Stop a schedule from starting firings"),
		"/v1/schedule/resume": plain(recipe.Operator.ResumeSchedule, "resumeSchedule", "Resume a paused schedule"),
		"/v1/schedule/run":    plain(recipe.Operator.RunSchedule, "runSchedule", "Request one extra firing of a schedule"),

		"/v1/queue/put": recipeWrite((*handler).putTask, "TaskPut", operationDoc{
			id: "putTask", summary: "Append a task to a queue", note: "The key in the response is empty if a pending task has the same unique key.",
		}, schemas{
			"value": ref("Value"), "delay": durationSchema, "at": {Type: "string", Format: "date-time"},
			"unique": stringSchema, "unique_while_waiting": {Type: "boolean"}, "sequence": stringSchema,
		}, "value"),
		"/v1/queue/take": recipeWrite((*handler).takeTask, "TaskTaken", operationDoc{
			id: "takeTask", summary: "Wait for a task, and own it for one TTL", note: "After wait, by default the timeout, the response has no task.",
		}, worker(schemas{"wait": durationSchema})),
		"/v1/queue/extend": recipeWrite((*handler).extendTask, "WriteResult", operationDoc{
			id: "extendTask", summary: "Restart the TTL of a task",
		}, delivery(schemas{}), "key", "token", "ttl"),
		"/v1/queue/ack": recipeWrite((*handler).ackTask, "WriteResult", operationDoc{
			id: "ackTask", summary: "Finish a task", note: "The operations in then are applied atomically with its deletion.",
		}, delivery(schemas{"then": arrayOf(ref("Operation"))}), "key", "token"),
		"/v1/queue/fail": recipeWrite((*handler).failTask, "WriteResult", operationDoc{
			id: "failTask", summary: "Return a task to its queue, or make it a dead letter", note: "With postpone, the delivery does not count.",
		}, delivery(schemas{"reason": stringSchema, "give_up": booleanSchema, "postpone": durationSchema}), "key", "token"),
	}
}

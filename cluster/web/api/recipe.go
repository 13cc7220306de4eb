package api

// The classes of a [Recipe], which say how a revert, a restore, an export and an import treat its items.
const (
	// ClassData items are treated like any others.
	ClassData = "data"
	// ClassLive items describe running processes, such as the holders of a lock.
	ClassLive = "live"
	// ClassProgress items record what work is done, such as the tasks of a queue.
	ClassProgress = "progress"
	// ClassSequence is one integer that must never decrease.
	ClassSequence = "sequence"
)

// Recipe is a path that a recipe, such as a lock or a queue, has declared.
type Recipe struct {
	// Path is the recipe's dotted path.
	Path string `json:"path"`
	// Kind names the recipe, such as "lock" or "queue".
	Kind string `json:"kind"`
	// Class is [ClassData], [ClassLive], [ClassProgress] or [ClassSequence].
	Class string `json:"class"`
	// State summarizes the recipe for a person, such as "held, 2 waiting". It is set only if the request asks
	// for the state. So is the one of Lock, Queue, Schedule and Partitions that fits the kind.
	State      string           `json:"state,omitempty"`
	Lock       *LockState       `json:"lock,omitempty"`
	Queue      *QueueState      `json:"queue,omitempty"`
	Schedule   *ScheduleState   `json:"schedule,omitempty"`
	Partitions *PartitionsState `json:"partitions,omitempty"`
}

// Recipes is the response to GET /v1/recipes.
type Recipes struct {
	// Revision is a revision that the node had reached before it made the list.
	Revision uint64 `json:"revision"`
	// Recipes has one page of the recipes at or below the path, ordered by kind and then by path.
	Recipes []Recipe `json:"recipes"`
	// Next is the parameter "after" of the next page, and is empty on the last page.
	Next string `json:"next,omitempty"`
	// Within is the recipe above the path, if there is one and the caller may read it.
	Within *Recipe `json:"within,omitempty"`
}

// KeptRecipe is a recipe that a revert does not take back.
type KeptRecipe struct {
	Recipe
	// Reason tells a person why, and how to take the recipe back if that is possible.
	Reason string `json:"reason"`
}

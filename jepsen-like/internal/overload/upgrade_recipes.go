package overload

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// Binaries has the paths of the programs that use the recipes during an upgrade.
type Binaries struct {
	// Instance is built from [InstanceDir] with the current code, and FormerInstance with the older release.
	Instance, FormerInstance string
	// FormerNode is the older release's gstate command.
	FormerNode string
}

const (
	// recipesPath is the parent of the recipes of an upgrade.
	recipesPath = "recipes"
	// upgradeTasks is the number of tasks that the older release puts. Each instance acknowledges one per stage.
	upgradeTasks = 100
)

// recipeUpgrade is the state of RunRecipeUpgrade.
type recipeUpgrade struct {
	*run
	formerInstance, formerNode program
	// issued has the IDs so far, and acknowledged counts the tasks that are gone.
	issued       map[string]bool
	acknowledged int
}

// RunRecipeUpgrade starts the members of cluster with the older release, fills them to the memory limit, and
// upgrades one at a time without draining them. At each stage, an older and a current instance use every
// recipe together, and the older `gstate lock` and a hand-written HTTP lock are taken through every member. The
// feature level must then rise, which excludes older instances, and the queue must drain. RunRecipeUpgrade
// blocks until that is done. An error means that the run could not be made.
func RunRecipeUpgrade(ctx context.Context, cluster *nodes.Cluster, binaries Binaries) (Result, error) {
	u := &recipeUpgrade{
		formerInstance: programAt(binaries.FormerInstance, cluster), formerNode: programAt(binaries.FormerNode, cluster),
		issued: map[string]bool{},
	}
	return runStages(ctx, cluster, func(ctx context.Context, r *run, leader string, upgraded int) error {
		u.run, r.instance = r, programAt(binaries.Instance, cluster)
		return u.stage(ctx, leader, upgraded)
	})
}

func (u *recipeUpgrade) stage(ctx context.Context, leader string, upgraded int) error {
	instances, last := []program{u.formerInstance, u.instance}, upgraded == len(u.ids)
	switch {
	case upgraded == 0:
		u.retry(ctx, "setup", put(recipesPath, `{"count":0,"inside":0}`).to(leader))
		if !u.putTasks(ctx, u.formerInstance, recipesPath+".queue", upgradeTasks) {
			return nil
		}
	case last:
		instances[0] = u.instance
		u.awaitLevel(ctx, leader)
	}
	s, err := u.statusOf(ctx, leader)
	if err != nil {
		return err
	}
	l := limit{name: fmt.Sprintf("%d of %d members upgraded, feature level %d", upgraded, len(u.ids), s.Level)}
	defer u.begin(l.name)()
	// Each use begins at the limit, whatever the one before it has freed.
	uses := []func(){func() { u.useRecipes(ctx, instances, l) }, func() { u.useLocks(ctx, l) }}
	if last {
		uses = append(uses, func() { u.drainQueue(ctx, recipesPath+".queue", upgradeTasks-u.acknowledged, l) })
	}
	for _, use := range uses {
		u.fillQuickly(ctx, leader)
		if !u.fill(ctx, leader, repeat(100, flatRecord), repeat(10, newItem), newItem) {
			return fmt.Errorf("%s: the cluster did not reach its memory limit", l.name)
		}
		err = u.checkFull(ctx)
		if err != nil {
			return err
		}
		use()
	}
	u.result.Stages = append(u.result.Stages, l.name+": used every recipe at the memory limit")
	return nil
}

// awaitLevel requires that a full cluster raises its feature level.
func (u *recipeUpgrade) awaitLevel(ctx context.Context, leader string) {
	waiting, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	for {
		s, err := u.statusOf(ctx, leader)
		if err == nil && s.Level == s.KnownLevel {
			return
		}
		if !wait.For(waiting, pollInterval) {
			u.violate("a full cluster raises its feature level", "the level is %d (error: %v); want %d", s.Level, err, s.KnownLevel)
			return
		}
	}
}

// useRecipes runs the instances together. The first failure stops the others, which would wait for it.
func (u *recipeUpgrade) useRecipes(ctx context.Context, instances []program, l limit) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	outputs := make([]string, len(instances))
	var running sync.WaitGroup
	for i, instance := range instances {
		running.Go(func() {
			var err error
			if outputs[i], err = instance(ctx, "recipes", recipesPath, strconv.Itoa(len(instances))); err != nil && ctx.Err() == nil {
				u.violate(consumersWork, "instance %d at the limit (%s): %v", i+1, l.name, err)
				stop()
			}
		})
	}
	running.Wait()
	u.acknowledged += len(instances)
	for id := range strings.FieldsSeq(strings.Join(outputs, " ")) {
		if u.issued[id] {
			u.violate("IDs are unique", "the ID %s was issued again (%s)", id, l.name)
		}
		u.issued[id] = true
	}
}

// useLocks takes the instances' mutex with the older command, and a lock by hand, through each member.
func (u *recipeUpgrade) useLocks(ctx context.Context, l limit) {
	for id, address := range u.cluster.Addresses() {
		// The command outlasts a third of the TTL, so the lease is refreshed.
		_, err := u.formerNode(ctx, "lock", "--addr", address, "--ttl", "6s", "--wait", "1m", recipesPath+".mutex", "--", "sleep", "3")
		if err != nil && ctx.Err() == nil {
			u.violate(consumersWork, "the older `gstate lock` through %s at the limit (%s): %v", id, l.name, err)
		}
		u.coordinate(ctx, id, l)
	}
}

package commands

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// Items do not say whether they are a recipe, so an export can list its recipes, and an import declares them.
// The list is not the default, because scripts take every key of an export for an item.

const (
	// recipesKey is the top-level key of a recipeList. An export without recipes does not have it.
	recipesKey = "$recipes"
	// recipeListVersion is the version of the format. Its field also tells the list from data under that key.
	recipeListVersion = 1
)

type recipeList struct {
	Version  int          `json:"gstate"`
	Declared []api.Recipe `json:"declared"`
}

// durableClasses are the classes of the recipes that an export lists.
var durableClasses = []cluster.Class{cluster.ClassData, cluster.ClassProgress, cluster.ClassSequence}

// addRecipeList adds to edit, which is the export of items, the list of the durable recipes among items.
func addRecipeList(cmd *cobra.Command, edit *tree.Edit, items *tree.Tree, declared []cluster.Declaration, keepGaps bool) error {
	list := recipeList{Version: recipeListVersion}
	for _, d := range declared {
		if _, exported := items.Get(d.Path); !exported || !slices.Contains(durableClasses, d.Class) {
			continue
		} else if !keepGaps {
			d.Path = renumbered(items, d.Path)
		}
		list.Declared = append(list.Declared, api.Recipe{Path: d.Path.String(), Kind: d.Kind, Class: d.Class.String()})
	}
	if len(list.Declared) == 0 {
		return nil
	}
	if _, taken := items.Get(tree.Path{recipesKey}); taken {
		fmt.Fprintf(cmd.ErrOrStderr(), "left out the list of recipes, because the state has an item %s\n", recipesKey)
		return nil
	}
	value, err := tree.ValueOf(list)
	if err != nil {
		return err
	}
	return edit.Set(tree.Path{recipesKey}, value)
}

// cutRecipeList removes the list from the file that imported has at prefix. It returns the listed recipes
// whose items the file has.
func cutRecipeList(imported *tree.Tree, prefix tree.Path) (_ *tree.Tree, declared []cluster.Declaration, _ error) {
	item, _ := imported.Get(prefix.Child(recipesKey))
	if _, isList := item.Child("gstate"); !isList {
		return imported, nil, nil
	}
	var list recipeList
	edit := imported.Edit()
	if err := errors.Join(item.Value().Decode(&list), edit.Delete(prefix.Child(recipesKey))); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", recipesKey, err)
	} else if list.Version != recipeListVersion {
		return nil, nil, fmt.Errorf("%s has version %d, and this release reads only version %d", recipesKey, list.Version, recipeListVersion)
	}
	for i, r := range list.Declared {
		d, err := parseListedRecipe(r)
		if err != nil {
			return nil, nil, fmt.Errorf("%s.declared.%d: %w", recipesKey, i, err)
		}
		if err := moveLetters(edit, imported, prefix, d); err != nil {
			return nil, nil, err
		}
		d.Path = slices.Concat(prefix, d.Path)
		if _, exists := edit.Get(d.Path); exists {
			declared = append(declared, d)
		}
	}
	return edit.Tree(), declared, nil
}

// moveLetters adds prefix to the paths by which a listed queue and its dead letters elsewhere name each other.
func moveLetters(edit *tree.Edit, imported *tree.Tree, prefix tree.Path, d cluster.Declaration) (err error) {
	path := slices.Concat(prefix, d.Path)
	item, _ := imported.Get(path)
	for key, pointer := range item.Children() {
		if !strings.HasPrefix(key, owned.PointerPrefix) || !owned.IsPart(d.Kind, key) {
			continue
		}
		store, malformed := tree.ParsePath(pointer.Value().Str())
		if malformed != nil || len(store) == 0 {
			continue
		}
		store = slices.Concat(prefix, store)
		err = errors.Join(err, edit.Set(path.Child(key), tree.StringValue(store.String())))
		letters, _ := imported.Get(store)
		for key, letter := range letters.Children() {
			if owned.QueueOf(letter).Equal(d.Path) {
				err = errors.Join(err, edit.Set(store.Child(key, owned.QueueField), tree.StringValue(path.String())))
			}
		}
	}
	return err
}

func parseListedRecipe(r api.Recipe) (d cluster.Declaration, err error) {
	if d.Path, err = tree.ParsePath(r.Path); err != nil {
		return d, err
	} else if len(d.Path) == 0 {
		return d, errors.New("the path is empty")
	}
	i := slices.IndexFunc(durableClasses, func(c cluster.Class) bool { return c.String() == r.Class })
	if i < 0 {
		return d, fmt.Errorf("class %.40q is not one of %q", r.Class, durableClasses)
	}
	d.Kind, d.Class = r.Kind, durableClasses[i]
	return d, protocol.Declare{Declaration: d}.Operation().Validate()
}

// declareImported declares the recipes that an import has written. Separate writes do that, so the import
// itself does not need the permission to declare. A failure is only a warning, because
// each recipe also declares its path at its next write.
func (r *restoreFlags) declareImported(cmd *cobra.Command, declared []cluster.Declaration) error {
	if r.dry || len(declared) == 0 {
		return nil
	}
	nodes, err := r.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	const batchSize = 256
	var failed []string
	var cause error
	for size := batchSize; len(declared) > 0; {
		batch := declared[:min(size, len(declared))]
		var write client.Transaction
		for _, d := range batch {
			write.Then = append(write.Then, client.Declare(client.Recipe{Path: d.Path, Kind: d.Kind, Class: d.Class.String(), Adopt: true}))
		}
		_, err := nodes.Transact(cmd.Context(), write)
		refused := errors.Is(err, client.ErrWrongKind) || errors.Is(err, client.ErrTooLarge)
		if refused && len(batch) > 1 { // one path with another use must not stop the others
			size = len(batch) / 2
			continue
		}
		if err != nil {
			if cause = err; !refused {
				batch = declared
			}
			for _, d := range batch {
				failed = append(failed, recipeName(d.Path, d.Kind))
			}
		}
		declared, size = declared[len(batch):], min(2*size, batchSize)
	}
	if cause != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "imported the items, but could not declare %s (%s): %q\n", term.Count(len(failed), "recipe"), firstNames(failed), cause)
	}
	return nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

type column struct {
	Name  string `json:"name"`
	Limit int    `json:"limit"`
}

var columns = []column{{"To do", 20}, {"Doing", 3}, {"Review", 2}, {"Done", 50}}

type card struct {
	Text   string `json:"text"`
	Editor string `json:"editor"`
	Column string `json:"column"`
	// Rank orders the cards of a column.
	Rank int `json:"rank"`
	// Version counts the card's edits. Unlike the entry's revision, it stays when a neighbor's move changes Rank.
	Version int `json:"version"`
}

// change is a request from a browser.
type change struct {
	Action string `json:"action"`
	// ID is the card's key, which the browser chooses.
	ID string `json:"id"`
	// Card is the new content, with the Version that the user saw, which is 0 for a new card.
	Card card `json:"card"`
	// Before is the ID of the card that is to follow this one. If the column has no such card, this one goes last.
	Before string `json:"before"`
}

var (
	errStale = errors.New("somebody else has changed or deleted this card")
	errFull  = errors.New("that column is full")
)

var boardPath = tree.Path{"board"}

// board is one instance's access to the board. It holds no data.
type board struct {
	node  *cluster.Node
	cards cluster.Map[card]
	// applied has the keys of recent requests, for longer than a page repeats one.
	applied cluster.Map[bool]
	// running is canceled to end the event streams.
	running context.Context
}

func newBoard(running context.Context, node *cluster.Node) *board {
	return &board{
		node:    node,
		cards:   cluster.NewMap[card](node, boardPath.Child("cards")),
		applied: cluster.NewMap[bool](node, tree.Path{"applied"}).WithTTL(time.Hour),
		running: running,
	}
}

// seed creates a board at the cluster's first start.
func (b *board) seed(ctx context.Context) error {
	if err := b.node.WaitReady(ctx); err != nil {
		return err
	}
	first := card{Text: "Open a second window, then drag this card", Editor: "gstate", Column: columns[0].Name, Version: 1}
	_, err := b.node.Apply(ctx, cluster.Once(tree.Path{"seeded"}, b.cards.Ref("first").PutOps(first)...)...)
	return err
}

// apply makes a change once for each key. A browser that gets no response cannot know whether its change was made,
// so it repeats the request at another instance. Only a key that the browser chose can identify that repetition.
func (b *board) apply(ctx context.Context, key string, c change) error {
	_, err := b.node.Transact(ctx, func(tx *cluster.Tx) error {
		_, repeated, err := b.applied.Ref(key).GetIn(tx)
		if err != nil || repeated {
			return err
		}
		switch c.Action {
		case "create-board":
			err = tx.Do(cluster.Insert(boardPath, struct{}{}))
		case "delete-board":
			err = tx.Do(cluster.Delete(boardPath))
		case "save", "delete":
			err = b.changeCard(tx, c)
		default:
			err = fmt.Errorf("%w: unknown action %q", cluster.ErrInvalid, c.Action)
		}
		if err != nil {
			return err
		}
		return b.applied.Ref(key).PutIn(tx, true)
	})
	return err
}

func (b *board) changeCard(tx *cluster.Tx, c change) error {
	ref := b.cards.Ref(c.ID)
	old, _, err := ref.GetIn(tx)
	switch {
	case err != nil:
		return err
	case old.Version != c.Card.Version:
		return errStale
	case c.Action == "delete":
		return tx.Do(cluster.Delete(ref.Path()))
	case c.ID == "" || strings.TrimSpace(c.Card.Text) == "":
		return fmt.Errorf("%w: a card needs an ID and a text", cluster.ErrInvalid)
	}
	if c.Card.Rank, err = b.makeRoom(tx, c); err != nil {
		return err
	}
	c.Card.Version++
	// A write creates its missing parents. Without Exists, a new card would bring back a deleted board.
	return ref.UpsertIn(tx, func(card, bool) (card, error) { return c.Card, nil }, cluster.Exists(boardPath))
}

// makeRoom renumbers the other cards in the column of c, and returns the rank that is then free.
func (b *board) makeRoom(tx *cluster.Tx, c change) (rank int, _ error) {
	to := slices.IndexFunc(columns, func(col column) bool { return col.Name == c.Card.Column })
	if to < 0 {
		return 0, fmt.Errorf("%w: unknown column %q", cluster.ErrInvalid, c.Card.Column)
	}
	// The commit validates the result of FindIn. With Find, two users could both take the last place.
	found, err := b.cards.FindIn(tx, cluster.Search{Where: tree.Field("column").Equals(c.Card.Column), OrderBy: "rank"})
	if err != nil {
		return 0, err
	}
	others := slices.DeleteFunc(found.Entries, func(e cluster.Entry[card]) bool { return e.Key == c.ID })
	if len(others) >= columns[to].Limit {
		return 0, errFull
	}
	rank = len(others)
	for i, other := range others {
		if other.Key == c.Before {
			rank = i
		}
		if i >= rank {
			i++
		}
		if err := tx.Do(cluster.Put(b.cards.Path().Child(other.Key, "rank"), i)); err != nil {
			return 0, err
		}
	}
	return rank, nil
}

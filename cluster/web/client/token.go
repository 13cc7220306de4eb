package client

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// cleanToken removes what editors put around a token, and rejects one that an HTTP header cannot hold.
// The error never contains the token.
func cleanToken(text string) (string, error) {
	const byteOrderMark = '\uFEFF'
	token := strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == byteOrderMark })
	if strings.ContainsFunc(token, func(r rune) bool { return r < ' ' && r != '\t' || r == unicode.MaxASCII }) {
		return "", errors.New("the token has a line break or another control character: want one line of UTF-8")
	}
	return token, nil
}

// tokenSource is Config.TokenFunc.
type tokenSource func() (string, error)

// current returns a token that can be sent, or "" and an ErrUnauthenticated.
func (read tokenSource) current() (string, error) {
	token, err := read()
	if err == nil {
		token, err = cleanToken(token)
	}
	if err == nil && token == "" {
		err = errors.New("the token is empty")
	}
	if err != nil {
		return "", fmt.Errorf("%w: TokenFunc: %w", ErrUnauthenticated, err)
	}
	return token, nil
}

// needsOtherToken reports whether a call has failed for its token, and has applied nothing.
func needsOtherToken(err error) bool {
	return errors.Is(err, ErrUnauthenticated) && !errors.Is(err, ErrOutcomeUnknown)
}

// withToken calls do with a client whose token is fixed. If that token is rejected, it tries the one that has
// replaced it meanwhile. It never returns to an earlier token, which may be another user's.
//
// do must include all attempts of a write. With another token, a repetition might count as another
// caller's, whose idempotency keys are separate, and be applied again.
func withToken[T any](c *Client, do func(*Client) (T, error)) (result T, err error) {
	if c.tokens == nil {
		return do(c)
	}
	try := func(token string) (T, error) {
		fixed := *c
		fixed.token, fixed.tokens = token, nil
		return do(&fixed)
	}
	token, err := c.tokens.current()
	if err != nil {
		return result, err
	}
	result, err = try(token)
	if !needsOtherToken(err) {
		return result, err
	}
	next, unusable := c.tokens.current()
	if unusable != nil || next == token {
		return result, err
	}
	return try(next)
}

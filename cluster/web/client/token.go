package client

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"unicode"

	"example.com/gstate/cluster/web/api"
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

// tokenSource supplies the tokens of Config.TokenFunc.
type tokenSource struct {
	read func() (string, error)

	mu sync.Mutex
	// latest and previous are the last two different tokens that nodes have accepted, or empty.
	latest, previous string
}

// current returns a token that can be sent, or "" and an ErrUnauthenticated.
func (s *tokenSource) current() (string, error) {
	token, err := s.read()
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

// record notes the result of a call with token.
func (s *tokenSource) record(token string, err error) {
	if _, responded := errors.AsType[*api.Problem](err); err != nil && !responded || errors.Is(err, ErrUnauthenticated) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if token != s.latest {
		s.latest, s.previous = token, s.latest
	}
}

// fallback returns the last accepted token other than rejected, or "".
func (s *tokenSource) fallback(rejected string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == rejected {
		return s.previous
	}
	return s.latest
}

// needsOtherToken reports whether a call has failed for its token, and has applied nothing.
func needsOtherToken(err error) bool {
	return errors.Is(err, ErrUnauthenticated) && !errors.Is(err, ErrOutcomeUnknown)
}

// withToken calls do with a client whose token is fixed. If that token is rejected, it tries the one that has
// replaced it meanwhile, and then the last accepted one.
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
		result, err := do(&fixed)
		c.tokens.record(token, err)
		return result, err
	}
	token, err := c.tokens.current()
	if err == nil {
		if result, err = try(token); !needsOtherToken(err) {
			return result, err
		}
		if next, unusable := c.tokens.current(); unusable == nil && next != token {
			if result, err = try(next); !needsOtherToken(err) {
				return result, err
			}
		}
	}
	if earlier := c.tokens.fallback(token); earlier != "" {
		if result, err := try(earlier); !needsOtherToken(err) {
			return result, err
		}
	}
	return result, err
}

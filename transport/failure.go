package transport

import "fmt"

// failureCode identifies why a request failed on the server.
type failureCode byte

const (
	failedHandler  failureCode = 1 // the handler returned an error; the text is its message
	failedKind     failureCode = 2 // there is no handler for the kind
	failedTooLarge failureCode = 3 // the response exceeds the caller's limit
)

// maxFailureBytes is the maximum encoded size of a failure: the code and the text.
const maxFailureBytes = 1 + MaxErrorBytes

// failure is the error reply that a server sends in place of a response.
type failure struct {
	code failureCode
	text string
}

// encode returns the body of a frameFailure.
func (f *failure) encode() []byte {
	text := f.text[:min(len(f.text), MaxErrorBytes)]
	return append([]byte{byte(f.code)}, text...)
}

// decodeFailure decodes the body of a frameFailure.
func decodeFailure(body []byte) (*failure, error) {
	if len(body) == 0 || len(body) > maxFailureBytes {
		return nil, fmt.Errorf("%w: failure frame has an invalid length of %d bytes", ErrMalformed, len(body))
	}
	return &failure{code: failureCode(body[0]), text: string(body[1:])}, nil
}

// err converts f to the error that the caller receives. An unknown code is treated as a handler
// error, because the request may have reached the handler.
func (f *failure) err() error {
	switch f.code {
	case failedKind:
		return ErrNoHandler
	case failedTooLarge:
		return fmt.Errorf("response: %w: %s", ErrTooLarge, f.text)
	}
	return &RemoteError{Text: f.text[:min(len(f.text), MaxErrorBytes)]}
}

package s3

import "context"

// minio-go detaches two kinds of requests from the context of the operation that needs them: those for
// credentials, and the one that aborts a failed upload. A detached context keeps its values, so the
// operation's context travels as a value.
type operationKey struct{}

// withOperation returns a context from which operationOf recovers ctx.
func withOperation(ctx context.Context) context.Context {
	return context.WithValue(ctx, operationKey{}, ctx)
}

// operationOf returns the context of the operation to which a request's context belongs, or that context itself.
func operationOf(ctx context.Context) context.Context {
	operation, ok := ctx.Value(operationKey{}).(context.Context)
	if !ok {
		return ctx
	}
	return operation
}

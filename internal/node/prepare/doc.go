// Package prepare turns a request into a deterministic command. "Completing" a request means
// filling in defaults, IDs, secrets and keys, so that every node applies the same values.
//
// [Completer.Begin] runs the stateless checks and returns a [PendingRequest]. Start reading at
// [PendingRequest.Complete], which builds the command for one state and timestamp. It may be called
// again for a later state, and then reuses the generated values.
//
// The inputs are a state image, a timestamp, the request's seed and the cluster keys. The package
// does not use the log or a running node, and does not authorize requests.
package prepare

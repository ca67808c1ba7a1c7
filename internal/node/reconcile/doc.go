// Package reconcile applies manifests to the state atomically, at a single revision. Package plan
// computes the changes, and this package authorizes and commits them. Start reading at
// [Reconciler.Apply].
package reconcile

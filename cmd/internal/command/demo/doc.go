// Package demo implements "cpctl demo", which runs a local three-node cluster through a failover and a
// restore.
//
// Start reading at demo.go. tour.go has the demo's steps, except for the last one, with the provider and
// the gate, which is in token.go. democluster.go manages its processes.
package demo

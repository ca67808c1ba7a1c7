// Package demo implements the commands for trying out cpctl: "cpctl demo" runs a local
// three-node cluster through a failover and a restore, and "cpctl bench" measures the latency and
// throughput of a cluster.
//
// Start reading at demo.go or bench.go. tour.go has the demo's steps, except for the last one, with the
// provider and the gate, which is in token.go. democluster.go manages its processes.
package demo

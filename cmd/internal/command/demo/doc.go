// Package demo implements the commands for trying out cpctl: "cpctl demo" runs a local
// three-node cluster with a mirror, and "cpctl bench" measures the latency and throughput of a
// cluster.
//
// Start reading at demo.go or bench.go. democluster.go manages the demo's processes, and token.go
// has its provider and its gate.
package demo

// Package write executes write requests on the leader: it turns a request into a command, proposes
// the command and returns the result.
//
// Start reading at [Writer.Write]. Package prepare builds the commands, and package propose
// appends them to the log. The node's Propose method connects the two through
// [Writer.Propose], so that applies and restores take that step too.
//
// [Upkeep] makes the leader's automatic changes to keysets and sessions.
package write

// Package audit implements "cpctl audit". It merges the audit logs of all members by time,
// follows them, and verifies them. internal/activity/audit defines the records and their hash chain.
//
// Start reading at audit.go for the command, and then at [Show].
package audit

// Package usage tracks when clients and their secrets were last used, outside the Raft log.
//
// An authorization server writes reports to a Unix socket next to the published files ([Listen]).
// A mirror collects them in a [Table] and sends them to its member once per [Interval]. Each member
// has a table too, which it saves to a file, and once per Interval it fetches the news from the tables
// of the other members. No member has a special role, so a change of leader has no effect.
//
// Merging keeps the later of two times, so reports may be repeated or arrive in any order. A member
// passes on only what was reported to it, except that everything is exchanged once an hour and after
// a restart. That repairs whatever a member has missed.
//
// Reports are untrusted. A table accepts only those for clients and secrets in the state, so the state
// bounds its size.
//
// The absence of a report means something only while servers are reporting. The table therefore also
// keeps, for each tenant, the latest period in which reports kept arriving: its coverage.
package usage

// Package importing turns the clients of other servers into manifests, and says of every field what became of it.
//
// The rules are the pages in the folder tables, which people read as well: what a field becomes here, what its server
// does without it, and how much its loss matters. What a table cannot say stands in servers.go. Begin with Convert:
// read finds the clients and their server, take hands each field to its row, finish settles what follows from several
// fields, and settle leaves out what "cpctl apply" would refuse.
package importing

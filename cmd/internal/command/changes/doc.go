// Package changes implements the commands that use the change history. "cpctl history" shows what
// changed and who changed it, "cpctl undo" reverts a change, and "cpctl watch" streams changes.
// "get --revision" shows an earlier version of an object, and "cpctl request get" reports the
// outcome of an earlier request.
package changes

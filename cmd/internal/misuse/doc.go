// Package misuse detects command lines that the parser accepts, but that their author probably did not mean:
// a flag that was damaged in pasting, has swallowed the next one or is empty, or a -t that limits nothing.
//
// The root command runs these checks for every command, so that no command can forget one. Start reading at
// its PersistentPreRunE in cmd/root.go. The hints for unknown commands and flags are in package cli, because
// they are behind released methods of [cli.Env].
package misuse

package output

// Formats of --output.
const (
	FormatTable = "table"
	FormatWide  = "wide"
	FormatJSON  = "json"
	FormatYAML  = "yaml"
	FormatName  = "name"

	// FormatMarkdown is for pull request comments. Commands opt in with cli.OfferMarkdown.
	FormatMarkdown = "markdown"
)

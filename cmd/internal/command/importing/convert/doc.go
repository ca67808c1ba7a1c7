// Package convert converts the clients of other servers to manifests, and reports what happened to
// every field.
//
// What each field means is data, in package [rules]. This package applies that data in six steps.
// Start reading at [Convert], which runs them:
//
//  1. input.go finds the clients in the files, forms.go converts them to the form that the rules
//     describe, detect.go determines their format, and settings.go adds server settings from other files.
//  2. source.go collects the fields of each object and fills in the other server's defaults.
//  3. apply.go applies the rules, which set manifest fields through target.go. converters.go has the
//     conversions that need code.
//  4. client.go, redirect.go and tenant.go resolve what depends on several fields.
//  5. validate.go removes whatever "cpctl apply" would reject, and provider.go reports what
//     cpctl-provider would.
//  6. closing.go closes what the other server did not give to everyone, and undecided.go adds the
//     clients for which a placeholder may hide such a limit.
//
// Each step records notes on the [Object], and report.go turns them into the report.
package convert

// Package view is how the parts of the API server look at this node: its groups, their owners and candidates, the
// members that answer, and the reason why there is no leader. It only reads, and sends no request.
//
// A look-up belongs here if two of status, commands and diagnose need it.
package view

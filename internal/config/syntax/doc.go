// Package syntax parses keepalived's configuration language into a tree.
//
// The language is line based and consists of keywords, words and blocks. Every word in the tree
// records its file and line. The parser knows only the language's own constructs (include,
// definitions, @host lines); package config interprets all other keywords.
package syntax

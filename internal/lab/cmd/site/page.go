package main

import (
	"fmt"
	"path"
	"strings"
	"unicode"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

var markdown = goldmark.New(goldmark.WithExtensions(extension.Table))

// A page is a parsed Markdown file.
type page struct {
	name     string // from the root of the repository
	source   []byte
	tree     ast.Node
	title    string
	sections []entry // its headings of the second level
	anchors  map[string]bool
	links    []link
}

// A link is a link or an image in a page.
type link struct {
	destination *[]byte // in the page's tree
	image       bool
	text        string
	section     string // the heading above it
}

// An entry is a line of the navigation.
type entry struct {
	Text, URL string
	// Heading is set on the first entry of a group.
	Heading string
}

func parse(name string, source []byte) *page {
	p := &page{name: name, source: source, tree: markdown.Parser().Parse(text.NewReader(source)), anchors: make(map[string]bool)}
	section := ""
	// The visitor returns no error.
	_ = ast.Walk(p.tree, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			section = p.text(n)
			p.addHeading(n, section)
		case *ast.Link:
			p.links = append(p.links, link{destination: &n.Destination, text: p.text(n), section: section})
		case *ast.Image:
			p.links = append(p.links, link{destination: &n.Destination, image: true})
		}
		return ast.WalkContinue, nil
	})
	return p
}

func (p *page) addHeading(h *ast.Heading, title string) {
	id := anchor(title)
	for i := 1; p.anchors[id]; i++ {
		id = fmt.Sprintf("%s-%d", anchor(title), i)
	}
	p.anchors[id] = true
	h.SetAttributeString("id", []byte(id))
	if p.title == "" {
		p.title = title
	} else if h.Level == 2 {
		p.sections = append(p.sections, entry{Text: title, URL: "#" + id})
	}
}

// text returns the words of a node without markup.
func (p *page) text(n ast.Node) (words string) {
	if t, ok := n.(*ast.Text); ok {
		return string(t.Value(p.source))
	}
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		words += p.text(child)
	}
	return words
}

// anchor names a heading as GitHub does, so that a link works both there and on the site.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

// htmlName returns the file of the site that a Markdown file becomes.
func htmlName(name string) string {
	if dir, file := path.Split(name); file == "README.md" {
		return dir + "index.html"
	}
	return strings.TrimSuffix(name, ".md") + ".html"
}

// root returns the relative URL that leads from the page to the top of the site.
func (p *page) root() string { return strings.Repeat("../", strings.Count(p.name, "/")) }

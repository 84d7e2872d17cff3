package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"maps"
	"net/url"
	"path"
	"slices"

	"github.com/raftvip/raftvip/internal/lab/logpage"
)

const (
	// summary is the page whose headings and links are the navigation.
	summary = "docs/SUMMARY.md"
	// logMessages is the generated page to which links to the catalog of messages lead.
	logMessages = "docs/log-messages.md"
	// sourceURL is where links to files that are no documentation lead.
	sourceURL = "https://github.com/raftvip/raftvip/tree/main/"
)

var (
	//go:embed style.css
	style []byte
	//go:embed page.html
	layoutText string
	layout     = template.Must(template.New("page").Parse(layoutText))
)

// A site is the documentation while it is built.
type site struct {
	repository fs.FS
	pages      map[string]*page  // by their names in the repository
	files      map[string][]byte // the result
}

// build returns the files of the site by name. generated has the Markdown of further pages. The
// error lists every broken link, and every page of docs that the navigation leaves out.
func build(repository fs.FS, generated map[string]string) (map[string][]byte, error) {
	s := &site{repository, make(map[string]*page), map[string][]byte{"style.css": style}}
	if err := s.read(generated); err != nil {
		return nil, err
	}
	navigation := s.navigation(slices.Sorted(maps.Keys(generated)))
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(s.pages)) {
		listed := slices.ContainsFunc(navigation, func(e entry) bool { return e.URL == htmlName(name) })
		if path.Dir(name) == "docs" && name != summary && !listed {
			errs = append(errs, fmt.Errorf("%s: not listed in %s", name, summary))
		}
		errs = append(errs, s.render(s.pages[name], navigation))
	}
	return s.files, errors.Join(errs...)
}

func (s *site) read(generated map[string]string) error {
	for name, source := range generated {
		s.pages[name] = parse(name, []byte(source))
	}
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "internal/lab/README.md", "internal/lab/cmd/bench/README.md"} {
		names, err := fs.Glob(s.repository, pattern)
		if err != nil {
			return err
		}
		for _, name := range names {
			source, err := fs.ReadFile(s.repository, name)
			if err != nil {
				return err
			}
			s.pages[name] = parse(name, source)
		}
	}
	if s.pages[summary] == nil {
		return fmt.Errorf("%s: %w", summary, fs.ErrNotExist)
	}
	return nil
}

// navigation returns the links of the summary, and the generated pages in its last group. URLs
// are relative to the top of the site.
func (s *site) navigation(generated []string) (entries []entry) {
	group := ""
	for _, l := range s.pages[summary].links {
		e := entry{Text: l.text, URL: htmlName(path.Join(path.Dir(summary), string(*l.destination)))}
		if l.section != group {
			group, e.Heading = l.section, l.section
		}
		entries = append(entries, e)
	}
	for _, name := range generated {
		entries = append(entries, entry{Text: s.pages[name].title, URL: htmlName(name)})
	}
	return entries
}

func (s *site) render(p *page, navigation []entry) error {
	var errs []error
	for _, l := range p.links {
		to, err := s.resolve(p, l)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: link to %s: %w", p.name, *l.destination, err))
		}
		*l.destination = []byte(to)
	}
	var body, whole bytes.Buffer
	errs = append(errs, markdown.Renderer().Render(&body, p.source, p.tree))
	errs = append(errs, layout.Execute(&whole, map[string]any{
		"Title": p.title, "Root": p.root(), "URL": htmlName(p.name),
		"Navigation": navigation, "Sections": p.sections, "Body": template.HTML(body.String()),
	}))
	s.files[htmlName(p.name)] = whole.Bytes()
	return errors.Join(errs...)
}

// resolve checks a link and returns its URL on the site, to which it adds the file of an image.
// Links to other sites are not followed: a build must not depend on the network.
func (s *site) resolve(from *page, l link) (string, error) {
	u, err := url.Parse(string(*l.destination))
	if err != nil {
		return "", err
	}
	if u.Scheme != "" || u.Host != "" {
		if l.image {
			return "", errors.New("an image must be in the repository")
		}
		return u.String(), nil
	}
	name := from.name
	if u.Path != "" {
		name = path.Join(path.Dir(from.name), u.Path)
	}
	if name == logpage.Source {
		name = logMessages
	}
	switch to := s.pages[name]; {
	case to != nil && u.Fragment != "" && !to.anchors[u.Fragment]:
		return "", errors.New("no such heading")
	case to != nil:
		u.Path = from.root() + htmlName(name)
		return u.String(), nil
	case l.image:
		s.files[name], err = fs.ReadFile(s.repository, name)
		return u.String(), err
	}
	_, err = fs.Stat(s.repository, name)
	return sourceURL + name, err
}

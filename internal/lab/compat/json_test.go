package compat

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// A schema is the part of a JSON Schema that the API document uses.
type schema struct {
	Ref        string `json:"$ref"`
	Type       json.RawMessage
	Properties map[string]schema
	Items      *schema
	Values     json.RawMessage `json:"additionalProperties"`
}

// A body is a request body or a response.
type body struct {
	Ref     string `json:"$ref"`
	Content map[string]struct{ Schema schema }
}

type openAPI struct {
	Paths map[string]map[string]struct {
		RequestBody body
		Responses   map[string]body
	}
	Components struct {
		Schemas   map[string]schema
		Responses map[string]body
	}
}

// fields lists "PATH TYPE" for every leaf of a schema. The names of Go types do not appear.
func (d *openAPI) fields(path string, s schema) []string {
	if s.Ref != "" {
		return d.fields(path, d.Components.Schemas[filepath.Base(s.Ref)])
	}
	if s.Items != nil {
		return d.fields(path+"[]", *s.Items)
	}
	if values := (schema{}); json.Unmarshal(s.Values, &values) == nil {
		return d.fields(path+".*", values)
	}
	var out []string
	for name, property := range s.Properties {
		out = append(out, d.fields(path+"."+name, property)...)
	}
	if kind := strings.Trim(string(s.Type), `"`); kind != "object" && kind != "" {
		out = append(out, path+" "+kind)
	}
	return out
}

// TestReleasedRoutesAndFieldsAreKept checks the routes and their JSON fields in docs/openapi.json. The openapi package tests
// that this document matches the code.
func TestReleasedRoutesAndFieldsAreKept(t *testing.T) {
	var doc openAPI
	if err := json.Unmarshal(read(t, root+"/docs/openapi.json"), &doc); err != nil {
		t.Fatal(err)
	}
	var routes, fields []string
	add := func(prefix string, b body) {
		for _, content := range b.Content {
			fields = append(fields, doc.fields(prefix+" ", content.Schema)...)
		}
	}
	for path, methods := range doc.Paths {
		for method, operation := range methods {
			route := strings.ToUpper(method) + " " + path
			routes = append(routes, route)
			add(route+" request", operation.RequestBody)
			for status, response := range operation.Responses {
				add(route+" "+status, response)
			}
		}
	}
	for _, response := range doc.Components.Responses {
		add("refusal", response)
	}
	requireReleased(t, "routes", routes)
	requireReleased(t, "api-fields", fields)
}

// productFiles parses the non-test Go files of the product, by path from the root.
func productFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	files := map[string]*ast.File{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "lab", "testdata", "testutil"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			files[strings.TrimPrefix(path, root+"/")], err = parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// jsonObjects returns the JSON field names of each struct type in a file.
func jsonObjects(file *ast.File) (objects [][]string) {
	for node := range ast.Preorder(file) {
		s, ok := node.(*ast.StructType)
		if !ok {
			continue
		}
		var names []string
		for _, field := range s.Fields.List {
			if field.Tag == nil {
				continue
			}
			tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
			if name, _, _ := strings.Cut(tag, ","); name != "" && name != "-" {
				names = append(names, name)
			}
		}
		if len(names) > 0 {
			objects = append(objects, names)
		}
	}
	return objects
}

// TestReleasedJSONOutputIsKept covers the JSON that the API document does not describe: the --json output that
// commands build themselves, the dump files, the record of migrate and the driver protocols. An entry
// is the field names of one object, and some struct must still have them all. Field types are not
// compared.
func TestReleasedJSONOutputIsKept(t *testing.T) {
	var objects [][]string
	var printed []string
	for path, file := range productFiles(t) {
		for _, names := range jsonObjects(file) {
			objects = append(objects, names)
			if slices.Contains([]string{
				"internal/cli", "internal/cli/migrate", "internal/placement", "internal/monitor/dump", "internal/announce/message", "internal/register",
			}, filepath.Dir(path)) {
				printed = append(printed, strings.Join(names, " "))
			}
		}
	}
	for _, entry := range released(t, "json-output", func() []string { return printed }) {
		hasAll := func(names []string) bool {
			return !slices.ContainsFunc(strings.Fields(entry), func(name string) bool { return !slices.Contains(names, name) })
		}
		if !slices.ContainsFunc(objects, hasAll) {
			t.Errorf("no JSON object has all of these released fields: %s", entry)
		}
	}
}

// Package openapi makes docs/openapi.json from the types of the API and their comments. Only its
// test uses it: the test compares the file, or writes it with -update.
package openapi

//go:generate go test -run TestDocumentIsCurrent -update

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/invopop/jsonschema"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
)

const (
	mediaJSON = "application/json"
	mediaText = "text/plain"
	module    = "github.com/raftvip/raftvip"
)

// commented are the folders that have the types, from the root of the module.
var commented = []string{"internal/api", "internal/check", "internal/config", "internal/doctor", "internal/announce/message", "internal/transport/identity", "cluster/state"}

type object = map[string]any

// Generate returns the document. It reads the source, and must run in the root of the module.
func Generate() ([]byte, error) {
	g := &generator{schemas: make(jsonschema.Definitions)}
	g.reflector = jsonschema.Reflector{Anonymous: true, AllowAdditionalProperties: true, Namer: nameOf, Mapper: scalarOf, LookupComment: g.comment}
	for _, dir := range commented {
		if err := g.reflector.AddGoComments(module, dir, jsonschema.WithFullComment()); err != nil {
			return nil, fmt.Errorf("read comments in %s: %w", dir, err)
		}
	}
	paths := make(map[string]object)
	for _, c := range calls {
		paths[c.path] = object{"post": g.post(c)}
	}
	for _, v := range views {
		if paths[v.path] == nil {
			paths[v.path] = object{}
		}
		paths[v.path]["get"] = g.get(v)
	}
	refusal := g.body("Refused: with 403 for the caller's role, with 409 for any other reason.", mediaJSON, state.Refusal{})
	text, err := json.MarshalIndent(object{
		"openapi": "3.0.3",
		"info": object{
			"title": "raftvip", "version": strconv.Itoa(api.Version), "license": object{"name": "Apache-2.0"},
			"description": "The control socket serves all of this, to callers with at least the role in x-role. metrics_listen serves the GET requests.",
		},
		"paths":      paths,
		"components": object{"schemas": g.schemas, "responses": object{"Refusal": refusal}},
	}, "", " ")
	return []byte(strings.ReplaceAll(string(text), "#/$defs/", "#/components/schemas/") + "\n"), err
}

type generator struct {
	reflector jsonschema.Reflector
	schemas   jsonschema.Definitions
}

func (g *generator) post(c call) object {
	request := g.body("Unknown fields are refused.", mediaJSON, c.in)
	request["required"] = true
	return object{
		"summary": c.summary, "x-role": api.RoleFor(c.path).String(), "requestBody": request,
		"responses": object{"200": g.body("OK", mediaJSON, c.out), "4XX": object{"$ref": "#/components/responses/Refusal"}},
	}
}

func (g *generator) get(v view) object {
	responses := object{"200": g.body("OK", v.media, v.out)}
	for status, meaning := range v.failures {
		responses[status] = object{"description": meaning}
	}
	op := object{"summary": v.summary, "x-role": api.RoleFor(v.path).String(), "responses": responses}
	if v.group != "" {
		op["parameters"] = []object{{"name": "group", "in": v.group, "required": v.group == "path", "schema": object{"type": "string"}}}
	}
	return op
}

// body describes a request or response, and adds the types that it uses to g.schemas.
func (g *generator) body(description, media string, v any) object {
	s := g.reflector.Reflect(v)
	for _, def := range s.Definitions {
		for _, name := range def.Required {
			allowNil(def.Properties.Value(name))
		}
	}
	maps.Copy(g.schemas, s.Definitions)
	s.Version, s.Definitions = "", nil
	allowNil(s)
	return object{"description": description, "content": object{media: object{"schema": s}}}
}

// allowNil marks a list or a map as nullable: encoding/json writes a nil one as null.
func allowNil(s *jsonschema.Schema) {
	if s.Type == "array" || s.Type == "object" && s.Properties == nil {
		s.Extras = object{"nullable": true}
	}
}

// nameOf puts the package before a type from outside internal/api, as several have a Finding.
func nameOf(t reflect.Type) string {
	pkg := path.Base(t.PkgPath())
	if t.PkgPath() == "" || pkg == "api" {
		return t.Name()
	}
	if pkg == "syntax" {
		pkg = "keepalived" // generated clients use the released name of the schema
	}
	return strings.ToUpper(pkg[:1]) + pkg[1:] + t.Name()
}

// scalarOf describes the types whose JSON does not follow from their kind, and is nil for others.
func scalarOf(t reflect.Type) *jsonschema.Schema {
	switch t {
	case reflect.TypeFor[hint.Hint]():
		return &jsonschema.Schema{Type: "string"}
	case reflect.TypeFor[netip.Addr]():
		return &jsonschema.Schema{Type: "string", Format: "ip"}
	case reflect.TypeFor[[]byte]():
		return &jsonschema.Schema{Type: "string", Format: "byte"}
	case reflect.TypeFor[netip.Prefix]():
		return &jsonschema.Schema{Type: "string", Format: "cidr"}
	case reflect.TypeFor[time.Duration]():
		return &jsonschema.Schema{Type: "integer", Format: "nanoseconds"}
	}
	return nil
}

var capitalized = regexp.MustCompile(`\b[A-Z]\w+`)

// comment returns the Go comment of a type or field on one line, with the fields that it
// mentions under their names in JSON.
func (g *generator) comment(t reflect.Type, field string) string {
	text := g.reflector.CommentMap[strings.TrimSuffix(t.PkgPath()+"."+t.Name()+"."+field, ".")]
	text = strings.Join(strings.Fields(text), " ")
	if field == "" {
		return text
	}
	return capitalized.ReplaceAllStringFunc(text, func(word string) string {
		f, _ := t.FieldByName(word)
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			return "`" + name + "`"
		}
		return word
	})
}

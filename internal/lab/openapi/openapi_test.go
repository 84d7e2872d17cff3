package openapi

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	validator "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

var update = flag.Bool("update", false, "write docs/openapi.json")

func read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestDocumentIsCurrent(t *testing.T) {
	t.Chdir("../../..")
	want, err := Generate()
	if err == nil && *update {
		err = os.WriteFile("docs/openapi.json", want, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(read(t, "docs/openapi.json"), want) {
		t.Error("docs/openapi.json is out of date: go generate ./internal/lab/openapi")
	}
}

func TestDocumentIsOpenAPI(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	schema, err := validator.NewCompiler().Compile("/usr/share/openapi-specification/schemas/v3.0/schema.json")
	if err != nil {
		t.Fatalf("%v; make setup installs openapi-specification", err)
	}
	doc, err := validator.UnmarshalJSON(bytes.NewReader(read(t, "../../../docs/openapi.json")))
	if err == nil {
		err = schema.Validate(doc)
	}
	if err != nil {
		t.Error(err)
	}
}

func TestEveryCallIsDescribed(t *testing.T) {
	// These are for members and for the debug bundle, and may change with any version.
	private := []string{"PathConfig", "PathLoss", "PathDebugGuard", "PathDebugState"}
	registered := regexp.MustCompile(`(?:api\.Handle\(\w+|\bcontrol), api\.(Path\w+)`)
	files, err := filepath.Glob("../../*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	described, found := string(read(t, "operations.go")), 0
	for _, file := range files {
		for _, m := range registered.FindAllStringSubmatch(string(read(t, file)), -1) {
			found++
			if !slices.Contains(private, m[1]) && !strings.Contains(described, "{api."+m[1]+",") {
				t.Errorf("%s serves %s, which operations.go does not have", file, m[1])
			}
		}
	}
	if found < len(calls) {
		t.Errorf("%d calls are described, and only %d found in the source", len(calls), found)
	}
}

// Within a version of the API fields may be added. None may go, change its type or become optional.
func TestVersion1IsKept(t *testing.T) {
	var have []string
	for name, v := range map[string]any{"status": api.Status{}, "history": []api.Move{}, "event": api.OwnerEvent{}} {
		have = append(have, fields(name, reflect.TypeOf(v))...)
	}
	for line := range strings.Lines(string(read(t, "testdata/v1.txt"))) {
		if line = strings.TrimSpace(line); !slices.Contains(have, line) {
			t.Errorf("version 1 has promised %s", line)
		}
	}
}

// fields lists the leaves of a type as "PATH TYPE"; "?" marks what may be left out.
func fields(path string, t reflect.Type) (out []string) {
	switch {
	case t.Kind() == reflect.Pointer:
		return fields(path, t.Elem())
	case t.Kind() == reflect.Slice:
		return fields(path+"[]", t.Elem())
	case t.Kind() != reflect.Struct:
		return []string{path + " " + t.Kind().String()}
	case !strings.HasPrefix(t.PkgPath(), module):
		return []string{path + " " + t.String()}
	}
	for f := range t.Fields() {
		name, _, optional := strings.Cut(f.Tag.Get("json"), ",omit")
		if optional {
			name += "?"
		}
		out = append(out, fields(path+"."+name, f.Type)...)
	}
	return out
}

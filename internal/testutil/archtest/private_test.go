package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestLibrariesAreUsedThroughTheirPublicAPI: private fields and log messages change in any release of a
// library, and the compiler does not notice.
func TestLibrariesAreUsedThroughTheirPublicAPI(t *testing.T) {
	for _, p := range list(t) {
		if within(p.path, "internal/lab") || within(p.path, "internal/testutil") {
			continue
		}
		files, err := filepath.Glob(filepath.Join("..", "..", "..", filepath.FromSlash(p.path), "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, use := range privateUses(t, p.path, string(source)) {
				t.Errorf("%s %s", file, use)
			}
		}
	}
}

func TestPrivateUsesAreFound(t *testing.T) {
	for _, source := range []string{
		`var f = v.FieldByName("conf")`,
		`var p = v.Field(0).Addr().UnsafePointer()`,
		`import "unsafe"`,
		`import "github.com/hashicorp/go-hclog"`,
		"//go:linkname f other.f",
	} {
		if len(privateUses(t, "cluster/group", "package group\n"+source)) == 0 {
			t.Errorf("nothing found in %s", source)
		}
	}
}

// mayUseUnsafe are the packages that pass their own memory to the kernel, or compare their own slices.
var mayUseUnsafe = []string{"internal/transport/port", "internal/api", "internal/owner", "internal/placement", "internal/sys", "internal/wait", "vip/guard"}

// privateUses returns the means by which a file of a package could get past a library's API.
func privateUses(t *testing.T, path, source string) (uses []string) {
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(source, "\n//go:linkname") {
		uses = append(uses, "links to a private name")
	}
	for _, spec := range file.Imports {
		switch imported := strings.Trim(spec.Path.Value, `"`); {
		case imported == "unsafe" && !slices.ContainsFunc(mayUseUnsafe, func(root string) bool { return within(path, root) }):
			uses = append(uses, "imports unsafe")
		case imported == "github.com/hashicorp/go-hclog" && path != "cluster/internal/raftlog":
			uses = append(uses, "could act on Raft's log messages, which only cluster/internal/raftlog may see")
		}
	}
	reflection := []string{"FieldByName", "FieldByNameFunc", "NewAt", "UnsafeAddr", "UnsafePointer"}
	for node := range ast.Preorder(file) {
		if s, ok := node.(*ast.SelectorExpr); ok && slices.Contains(reflection, s.Sel.Name) {
			uses = append(uses, "can reach a private field by "+s.Sel.Name)
		}
	}
	return uses
}

package logid

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// spelledOut has the messages of the calls whose text is made elsewhere, or that stand for
// several events. The key is "PACKAGE TEXT" as far as the call shows it, a value "LEVEL TEXT".
var spelledOut = map[string][]string{
	"cluster *": {
		"warn the recovery was aborted: this node resumes its previous membership", "warn joining the cluster after recovery * under a new identity; *",
		"error cannot take part in group *", "info removing node", "info adding node", "info node address is in use by another member",
		"info updating the Raft address of a node", "info node has caught up and votes from now on",
		"info adding the third voter of the pair", "info removing the third voter of the pair",
	},
	"internal/check *":                              {"info VRRP_Script(*) succeeded", "warn VRRP_Script(*) failed *", "warn VRRP_Script(*) timed out after *"},
	"internal/check interface * *":                  {"info interface * is up", "warn interface * is down", "warn interface * does not exist"},
	"internal/check Quorum * for tracked process *": {"info Quorum gained for tracked process *", "warn Quorum lost for tracked process *"},
	"internal/hook (*) Entering * STATE":            {"info (*) Entering MASTER STATE", "info (*) Entering BACKUP STATE", "info (*) Entering FAULT STATE", "info (*) Entering * STATE"},
	"internal/hook * *":                             {"varies startup_script *", "varies shutdown_script *"},
	"internal/server/quorum *": {
		"warn no quorum: * of * voters answer; missing: *", "warn no leader, though * of * voters answer",
		"warn this node cannot hear the leader, although other members know one; * of * voters answer",
	},
	"vip *": {
		"info addresses added", "info addresses removed", "info address removed after failures",
		"info address that could not be removed is gone or wanted again",
	},
	"vip/route *":                {"info added", "info removed"},
	"vrrpcompat/vrrpnet *":       nil, // writes what Router.say has queued
	"cluster/internal/raftlog *": nil, // Raft's own log, all at level debug
	"cluster/group *":            nil, // raftRepair passes that log on
}

// A usage is how the source logs one text.
type usage struct{ levels, packages []string }

// scan returns what cmd/raftvip and the packages that it is built of log above level debug.
func scan(t *testing.T) map[string]usage {
	found := make(map[string]usage)
	add := func(pkg, level, text string) {
		with := func(list []string, s string) []string {
			return slices.Compact(slices.Sorted(slices.Values(append(list, s))))
		}
		found[text] = usage{with(found[text].levels, level), with(found[text].packages, pkg)}
	}
	packages := []string{"cmd/raftvip"}
	for i := 0; i < len(packages); i++ {
		pkg := packages[i]
		files, source := parsePackage(t, pkg)
		if pkg == "internal/check" { // it logs the outcomes that package script words
			_, outcomes := parsePackage(t, "internal/script")
			source += outcomes
		}
		for _, file := range files {
			for _, spec := range file.Imports {
				if dep, ok := strings.CutPrefix(textOf(spec.Path), "github.com/raftvip/raftvip/"); ok && !slices.Contains(packages, dep) {
					packages = append(packages, dep)
				}
			}
			for node := range ast.Preorder(file) {
				level, text := logCall(node)
				variants, spelled := spelledOut[pkg+" "+text]
				switch {
				case level == "":
				case spelled:
					for _, v := range variants {
						level, text, _ := strings.Cut(v, " ")
						add(pkg, level, text)
						for _, word := range plainWord.FindAllString(text, -1) {
							if !strings.Contains(source, word) {
								t.Errorf("spelledOut has %q, but %s does not say %q", text, pkg, word)
							}
						}
					}
				case !plainWord.MatchString(text):
					t.Errorf("%s logs %q: give the call a fixed text, or list its texts in spelledOut", pkg, text)
				default:
					add(pkg, level, text)
				}
			}
		}
	}
	return found
}

var (
	plainWord = regexp.MustCompile(`[A-Za-z]+`)
	verb      = regexp.MustCompile(`%[-+#.\d]*[a-z]`)
)

func parsePackage(t *testing.T, pkg string) (files []*ast.File, source string) {
	paths, err := filepath.Glob(filepath.Join("..", "..", "..", pkg, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files, source = append(files, file), source+string(text)
	}
	return files, source
}

// logCall returns the level and text of a call that logs above debug, and "" for any other node.
func logCall(node ast.Node) (level, text string) {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return "", ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || nameOf(method.X) == "http" {
		return "", ""
	}
	levels := map[string]string{"LevelDebug": "", "LevelInfo": "info", "LevelTransition": "notice", "LevelWarn": "warn", "LevelError": "error"}
	switch name := method.Sel.Name; name {
	case "Info", "Warn", "Error":
		return levels["Level"+name], textOf(call.Args[0])
	case "InfoContext", "WarnContext", "ErrorContext":
		return levels["Level"+strings.TrimSuffix(name, "Context")], textOf(call.Args[1])
	case "Log", "LogAttrs":
		if len(call.Args) > 2 {
			if level, ok = levels[nameOf(call.Args[1])]; !ok {
				level = "varies"
			}
			return level, textOf(call.Args[2])
		}
	case "say": // of vrrpnet.Router
		if len(call.Args) > 1 {
			return levels[nameOf(call.Args[0])], textOf(call.Args[1])
		}
	}
	return "", ""
}

func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

// textOf returns a string expression with a wildcard for each part that is not a literal.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	case *ast.CallExpr:
		if nameOf(e.Fun) == "Sprintf" {
			return verb.ReplaceAllString(textOf(e.Args[0]), wildcard)
		}
	}
	return wildcard
}
